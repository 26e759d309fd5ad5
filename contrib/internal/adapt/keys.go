package adapt

import (
	"crypto/sha256"
	"encoding/hex"
	"net/url"
)

// Prefix returns what the keys of one user of a library begin with. The name is escaped, so no
// prefix begins with another, and none has a {tag} that would put all keys into one slot.
func Prefix(library, name string) string { return library + "/" + url.PathEscape(name) + "/" }

// Digest stands for a text that a client chose. That may be longer than a key can be, contain a
// {tag}, or be a secret.
func Digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}
