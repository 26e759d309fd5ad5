//go:build heavy

package secret

import (
	"cmp"
	"encoding/base32"
	"encoding/base64"
	"encoding/hex"
	"math/rand/v2"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// One in 64 of those in base64 begins with a slash.
func TestRandomSecretsAreAccepted(t *testing.T) {
	testkit.Slow(t)
	random := rand.NewChaCha8([32]byte{})
	for i := range 10_000 {
		raw := make([]byte, 24+i%9)
		_, _ = random.Read(raw) // it never fails
		for _, text := range []string{
			hex.EncodeToString(raw), base64.StdEncoding.EncodeToString(raw),
			base64.RawURLEncoding.EncodeToString(raw), base32.StdEncoding.EncodeToString(raw),
		} {
			// This is Parse without deriving the key, which would take seconds.
			if err := cmp.Or(check(text), CheckGuessable(text)); err != nil {
				t.Errorf("%s %v", text, err)
			}
		}
	}
}
