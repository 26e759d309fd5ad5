//go:build heavy

package certfile

import (
	"bytes"
	"crypto/x509"
	"slices"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// A bundle is read whole or not at all, wherever a byte is damaged or the file ends: who was
// trusted is trusted then.
func TestDamagedBundles(t *testing.T) {
	testkit.Slow(t)
	one, two := newAuthority(t, "one", nil), newAuthority(t, "two", nil)
	all := []*x509.Certificate{one.Cert, two.Cert}
	file := testkit.PEM(all...)
	same := func(a, b *x509.Certificate) bool {
		return bytes.Equal(a.RawSubject, b.RawSubject) && bytes.Equal(a.RawSubjectPublicKeyInfo, b.RawSubjectPublicKeyInfo)
	}
	whole := func(what string, i int, b []byte) {
		t.Helper()
		found, err := certificates("ca.pem", b)
		if err == nil && !slices.EqualFunc(found, all, same) {
			t.Fatalf("%s %d: %d certificates, and no error:\n%s", what, i, len(found), b)
		}
	}
	for i := range file {
		for _, by := range []byte{'A', 'x', '\n', ' ', '-', 0, 0xff, file[i] ^ 0x80} {
			b := bytes.Clone(file)
			b[i] = by
			whole("damaged at", i, b)
		}
		// That is a file, too.
		if len(bytes.TrimSpace(file[:i])) != len(bytes.TrimSpace(testkit.PEM(one.Cert))) {
			whole("cut at", i, file[:i])
		}
	}
}
