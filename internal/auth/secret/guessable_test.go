package secret

import (
	"os"
	"strings"
	"testing"
)

const mountedPath = "/run/secrets/hessonite_cluster_secret"

func TestPathsAndPlaceholdersAreRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	const file = "the-secret-of-the-cluster-of-orders.txt"
	if err := os.WriteFile(file, []byte(one), 0o600); err != nil {
		t.Fatal(err)
	}
	for want, texts := range map[string][]string{
		"name of a file": {file, mountedPath, "/etc/store/token", "./secrets/token", "~/.kvctl/token"},
		"placeholder": {
			"$(KVCTL_ADMIN_TOKEN)", `"$(KVCTL_ADMIN_TOKEN)"`, "$(cat /run/secrets/token)", "`cat token`",
			"${KVCTL_ADMIN_TOKEN}", "${admin_token:-none}", "prod-${ADMIN_TOKEN}", "$KVCTL_ADMIN_TOKEN",
			"%KVCTL_ADMIN_TOKEN%", "#{AdminToken}#", "{{ .Values.token }}", "${{ secrets.TOKEN }}",
			"<the admin token>", "__HESSONITE_CLUSTER_SECRET_OF_ORDERS__", "op://vault/store/token",
			"CHANGE_ME_to_something_of_32_characters", "your-secret-goes-here",
		},
	} {
		for _, text := range texts {
			err := CheckGuessable(text)
			if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), text) {
				t.Errorf("%s: %v, want %q", text, err, want)
			}
		}
	}
}

func TestGuessableSecretNeedsAGoodOneBesideIt(t *testing.T) {
	for _, text := range []string{
		mountedPath, "plaintext," + mountedPath, mountedPath + "," + mountedPath,
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), "name of a file") {
			t.Errorf("%s: %v", text, err)
		}
	}
	for text, want := range map[string]string{
		mountedPath + "," + one: "entry 1 of 2 is the name of a file",
		one + "," + mountedPath: "entry 2 of 2 is the name of a file",
		one + "," + two:         "",
	} {
		l := parse(t, text)
		if len(l.Keys) != 2 || !strings.HasPrefix(l.Guessable, want) ||
			(want == "") != (l.Guessable == "") {
			t.Errorf("%s has %d keys, and says %q", text, len(l.Keys), l.Guessable)
		}
	}
}
