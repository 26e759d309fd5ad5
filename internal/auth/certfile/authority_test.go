package certfile

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// newAuthority takes its key's ID from its name, so that two of one name have the same ID.
func newAuthority(t *testing.T, name string, by *testkit.Authority) *testkit.Authority {
	t.Helper()
	return testkit.NewAuthority(t, name, by, func(c *x509.Certificate) {
		c.SubjectKeyId = []byte(name)
		if by == nil {
			c.AuthorityKeyId = c.SubjectKeyId // as openssl does
		}
	})
}

func write(t *testing.T, dir, name string, b []byte) string {
	t.Helper()
	name = filepath.Join(dir, name)
	if err := os.WriteFile(name, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}
