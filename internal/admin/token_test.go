package admin

import "testing"

func TestPathOrPlaceholderAdmitsNobody(t *testing.T) {
	for token, want := range map[string]bool{
		"$(KVCTL_ADMIN_TOKEN)\n":           false,
		"/run/secrets/kvctl_token":         false,
		t.TempDir():                        false,
		"/B1Oegnz+iXIHU56/fO2JcgdTnoJ87Yl": true,
		"$k7{Qp<2x)%Lw9@Zr&4v":             true,
	} {
		if got := Admits(token); got != want {
			t.Errorf("%q admits: %v", token, got)
		}
	}
}
