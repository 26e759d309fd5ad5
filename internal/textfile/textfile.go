package textfile

import (
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// NewReader returns a reader of the text in a file.
func NewReader(file io.Reader) io.Reader {
	return transform.NewReader(file, decoder())
}

// Text returns the text in the content of a file. Half a character of UTF-16 becomes U+FFFD.
func Text(content []byte) string {
	text, _, _ := transform.Bytes(decoder(), content) // the decoders replace, and never fail
	return string(text)
}

func decoder() transform.Transformer { return unicode.BOMOverride(transform.Nop) }
