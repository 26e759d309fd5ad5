//go:build openssl

package certfile

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// The commands that errors name make files that can be used.
func TestCommandsInErrors(t *testing.T) {
	command := regexp.MustCompile(`(openssl [a-z0-9]+ [-_A-Za-z0-9 ]*-in OLD -out NEW|ssh-keygen -p -m PEM -f FILE)`)
	for name, tt := range map[string]struct {
		file string // node.pem or node.key, which the first command spoils
		make string
	}{
		"PKCS#12":                       {"node.pem", "openssl pkcs12 -export -passout pass: -in node.pem -inkey node.key -out x"},
		"PKCS#12 as the key":            {"node.key", "openssl pkcs12 -export -passout pass: -in node.pem -inkey node.key -out x"},
		"PKCS#7":                        {"node.pem", "openssl crl2pkcs7 -nocrl -certfile node.pem -out x"},
		"PKCS#7, DER":                   {"node.pem", "openssl crl2pkcs7 -nocrl -certfile node.pem -outform DER -out x"},
		"for openssl only":              {"node.pem", "openssl x509 -trustout -addtrust serverAuth -in node.pem -out x"},
		"an encrypted key":              {"node.key", "openssl pkey -aes256 -passout pass:secret -in node.key -out x"},
		"an encrypted key, the old way": {"node.key", "openssl ec -aes256 -passout pass:secret -in node.key -out x"},
		"an encrypted key, DER":         {"node.key", "openssl pkcs8 -topk8 -v2 aes256 -passout pass:secret -in node.key -outform DER -out x"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			cert, key := newAuthority(t, "root", nil).Issue(t)
			write(t, dir, "node.pem", testkit.PEM(cert))
			write(t, dir, "node.key", testkit.KeyPEM(t, key))
			run := func(line string) {
				t.Helper()
				cmd := exec.Command("sh", "-ec", line)
				cmd.Dir = dir
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Fatalf("%s: %v\n%s", line, err, out)
				}
			}
			readPair := func() error {
				var b [2][]byte
				for i, name := range []string{"node.pem", "node.key"} {
					var err error
					if b[i], err = read(dir + "/" + name); err != nil {
						t.Fatal(err)
					}
				}
				_, err := pair("node.pem", "node.key", b[0], b[1])
				return err
			}
			run(tt.make + " && mv x " + tt.file)
			err := readPair()
			if err == nil || !strings.Contains(err.Error(), tt.file) || !command.MatchString(err.Error()) {
				t.Fatalf("no command for %s: %v", tt.file, err)
			}
			mend := strings.NewReplacer("OLD", tt.file, "NEW", "y").Replace(command.FindString(err.Error()))
			if strings.Contains(mend, "pkcs12") {
				mend += " -passin pass:"
			} else if strings.Contains(mend, "pkey") {
				mend += " -passin pass:secret"
			}
			run(mend + " && mv y " + tt.file)
			if err := readPair(); err != nil {
				t.Errorf("after %s: %v", mend, err)
			}
		})
	}
}
