package bucket

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func writeFile(t *testing.T, name, text string) string {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestABrokenProfileIsNotPassedOver(t *testing.T) {
	const assumes = "role_arn = arn:aws:iam::1:role/backups\n"
	for _, c := range []struct{ name, profile, config, want string }{
		{"misspelt", "backups", "[profile backup]\n", `profile "backups"`},
		{"no login", "backups", "[profile backups]\nsso_account_id = 1\nsso_role_name = r\n" +
			"sso_start_url = gone\n", "aws sso login"},
		{"assumes a role", "backups", "[profile backups]\n" + assumes, "export-credentials"},
		{"the default assumes a role", "", "[default]\n" + assumes, `profile "default"`},
		{"the default has only a region", "", "[default]\nregion = here\n", "signs as machine"},
	} {
		t.Run(c.name, func(t *testing.T) {
			home := isolate(t, "machine")
			t.Setenv("AWS_CONFIG_FILE", writeFile(t, filepath.Join(home, "config"), c.config))
			t.Setenv("AWS_PROFILE", c.profile)
			creds, err := findCredentials()
			got := fmt.Sprint(err)
			if err == nil {
				found, _ := creds.GetWithContext(nil)
				got = "signs as " + found.AccessKeyID
			}
			if !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// The program gives keys only once. Keys that last need no second run, and keys that have expired
// must not be followed by unsigned requests.
func TestCredentialProcess(t *testing.T) {
	for expiration, lasts := range map[string]bool{
		"": true, `,"Expiration":"2001-01-01T00:00:00Z"`: false,
	} {
		home := isolate(t, "")
		keys := writeFile(t, filepath.Join(home, "keys"),
			`{"Version":1,"AccessKeyId":"vault","SecretAccessKey":"s"`+expiration+"}")
		config := "[default]\ncredential_process = cat " + keys
		t.Setenv("AWS_CONFIG_FILE", writeFile(t, filepath.Join(home, "config"), config))
		creds, err := findCredentials()
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Remove(keys); err != nil {
			t.Fatal(err)
		}
		found, err := creds.GetWithContext(nil)
		if lasts != (err == nil) || lasts != (found.AccessKeyID == "vault") {
			t.Errorf("with %q, the next request gets %q, %v", expiration, found.AccessKeyID, err)
		}
	}
}
