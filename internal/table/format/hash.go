package format

import (
	"crypto/sha256"
	"fmt"
)

// HashOf returns a short hash of some texts, in hexadecimal.
func HashOf(texts ...string) string {
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendf(nil, "%+q", texts)))
}
