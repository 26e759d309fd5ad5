package secret

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/sha256"
	"fmt"
	"regexp"
)

// Key is what a process derives from one secret. Its confidential parts are functions, so that
// printing a struct that holds a Key does not show them.
type Key struct {
	// Fingerprint tells secrets apart, and may be shown. It has eight hexadecimal digits.
	Fingerprint string
	// Authority returns the key that signs the certificates of the cluster's processes.
	Authority func() ed25519.PrivateKey
	// Token returns what kvctl sends to an admin handler.
	Token func() string
}

func derive(secret string) (Key, error) {
	seed, err := hkdf.Key(sha256.New, []byte(secret), nil, "hessonite authority 1", ed25519.SeedSize)
	if err != nil {
		return Key{}, err
	}
	proof, err := hkdf.Key(sha256.New, []byte(secret), nil, "hessonite admin token 1", sha256.Size)
	if err != nil {
		return Key{}, err
	}
	authority := ed25519.NewKeyFromSeed(seed)
	public, _ := authority.Public().(ed25519.PublicKey)
	k := Key{Fingerprint: fmt.Sprintf("%.4x", sha256.Sum256(public))}
	token := fmt.Sprintf("%s-%x", k.Name(), proof)
	k.Authority = func() ed25519.PrivateKey { return authority }
	k.Token = func() string { return token }
	return k, nil
}

// Name returns the name of the key's authority, with which its token begins too.
func (k Key) Name() string { return "hessonite-secret-" + k.Fingerprint }

var named = regexp.MustCompile(`hessonite-secret-([0-9a-f]{8})`)

// FingerprintIn returns the fingerprint in a token or in the name of an authority, or "" if that
// does not come from a secret. It proves nothing, and serves only to explain a refusal.
func FingerprintIn(text string) string {
	if m := named.FindStringSubmatch(text); m != nil {
		return m[1]
	}
	return ""
}
