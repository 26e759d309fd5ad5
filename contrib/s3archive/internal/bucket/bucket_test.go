package bucket

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hessonite/kv/kvarchive"
)

// isolate hides the settings of the machine. Without keys, the client would ask the cloud's
// metadata address, so it gets a role's address on loopback instead. That has the key ID role, or
// none.
func isolate(t *testing.T, role string) (home string) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	roles := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if role == "" {
			http.NotFound(w, r)
			return
		}
		fmt.Fprintf(w, `{"AccessKeyId":%q,"SecretAccessKey":"s","Expiration":"2100-01-01T00:00:00Z"}`,
			role)
	}))
	t.Cleanup(roles.Close)
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", roles.URL)
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", roles.URL)
	home = t.TempDir()
	t.Setenv("HOME", home)
	return home
}

func TestWhereCredentialsComeFrom(t *testing.T) {
	const profiles = "[work]\naws_access_key_id = profile\naws_secret_access_key = s\n"
	for _, c := range []struct {
		name, role, want string
		env              map[string]string
	}{
		{"keys", "role", "Credential=keys/", map[string]string{"AWS_ACCESS_KEY_ID": "keys",
			"AWS_SECRET_ACCESS_KEY": "s", "AWS_PROFILE": "work"}},
		{"profile", "role", "Credential=profile/", map[string]string{"AWS_PROFILE": "work"}},
		{"role", "role", "Credential=role/", nil},
		{"nothing", "", "no credentials", nil},
		{"half of the keys", "role", "no credentials", map[string]string{"AWS_ACCESS_KEY_ID": "k"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			file := filepath.Join(isolate(t, c.role), "credentials")
			if err := os.WriteFile(file, []byte(profiles), 0o600); err != nil {
				t.Fatal(err)
			}
			t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
			for name, value := range c.env {
				t.Setenv(name, value)
			}
			// The service refuses each request, with its signature as the message.
			s3 := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.WriteHeader(http.StatusForbidden)
				fmt.Fprintf(w, "<Error><Code>Refused</Code><Message>%s</Message></Error>",
					r.Header.Get("Authorization"))
			}))
			defer s3.Close()
			store, err := Open("s3://backups/shop", "-endpoint", s3.URL, "here")
			if err == nil {
				_, err = kvarchive.Moments(t.Context(), store)
			}
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}
