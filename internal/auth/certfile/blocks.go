package certfile

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/hessonite/kv/internal/textfile"
)

// maxFile is the size of the largest file that is read, in bytes.
const maxFile = 1 << 20

// block is a block of a PEM file, or a whole DER file.
type block struct {
	kind      string // from its BEGIN line; "" for a DER file
	der       []byte
	encrypted bool
	err       error // why it cannot be read
}

// is reports whether the kind ends in word. A DER file can be of any kind.
func (b *block) is(word string) bool { return b.kind == "" || strings.HasSuffix(b.kind, word) }

var (
	marker = regexp.MustCompile(`-----(BEGIN|END) ([A-Z0-9 ]+)-----`)
	// stray matches the start of the base64 text of a certificate or key. It finds text that has no
	// BEGIN or END line.
	stray = regexp.MustCompile(`(?m)^[ \t]*MI[A-Za-z0-9+/]{38}`)
	// cut matches a BEGIN line of which only the first part is in the file.
	cut = regexp.MustCompile(`(^|\n)-{1,5}([A-Z][A-Z ]*-{0,4})?$`)
	// blanks removes the white space that comes with text from terminals, mails and web pages.
	blanks = strings.NewReplacer(" ", "", "\t", "", "\n", "", "\u00a0", "", "\u200b", "")
)

// read reads a file. It refuses one that is too large to be a file of certificates.
func read(name string) ([]byte, error) {
	if strings.Contains(name, "-----BEGIN") { // the error of Open would show a private key
		return nil, errors.New("the text of a certificate or key stands where the name of a file " +
			"belongs")
	}
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(io.LimitReader(file, maxFile+1))
	if err := errors.Join(err, file.Close()); err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	if len(b) > maxFile {
		return nil, fmt.Errorf("%s has more than %d bytes: no file of certificates is that long",
			name, maxFile)
	}
	return b, nil
}

// isDER reports whether a file is an ASN.1 sequence. A long sequence starts with bytes with which
// no text starts. A short one has exactly the length that it states.
func isDER(b []byte) bool {
	return len(b) > 1 && b[0] == 0x30 && (b[1] > 0x80 || int(b[1]) == len(b)-2)
}

// lineEnds makes all line ends alike, and drops the byte-order marks of files that were joined.
var lineEnds = strings.NewReplacer("\uFEFF", "", "\r\n", "\n", "\r", "\n")

// checkEncoding refuses a PEM file of which some part was not decoded. That part would pass for a
// comment between the blocks, and its certificates would be dropped silently. UTF-16 that is read as
// UTF-8 has NUL bytes. The other way round, a BEGIN line's dashes become U+2D2D.
func checkEncoding(name string, b []byte) error {
	if !isDER(b) && strings.ContainsAny(textfile.Text(b), "\x00\u2d2d") {
		return fmt.Errorf("%s has UTF-16 without a byte-order mark, mixes encodings, or is no text: "+
			"save all of it as UTF-8", name)
	}
	return nil
}

// blocks returns the blocks of a file, including those that cannot be read.
func blocks(b []byte) []block {
	if isDER(b) {
		return []block{{der: b}}
	}
	text := lineEnds.Replace(textfile.Text(b))
	var all []block
	damaged := func(kind, why string) { all = append(all, block{kind: kind, err: errors.New(why)}) }
	begun, from := "", 0
	for _, m := range marker.FindAllStringSubmatchIndex(text, -1) {
		between, kind := text[from:m[0]], text[m[4]:m[5]]
		if text[m[2]:m[3]] == "BEGIN" {
			switch {
			case begun != "":
				damaged(begun, "it has no END line")
			case stray.MatchString(between):
				damaged("", "it has no BEGIN line")
			}
			begun, from = kind, m[1]
			continue
		}
		switch {
		case begun == "":
			damaged(kind, "it has no BEGIN line")
		case begun != kind:
			damaged(begun, fmt.Sprintf("it begins as %s and ends as %s", begun, kind))
		default:
			all = append(all, decode(kind, between))
		}
		begun, from = "", m[1]
	}
	switch {
	case begun != "", cut.MatchString(text[from:]):
		damaged(begun, "it has no END line: the file ends in the middle of it")
	case stray.MatchString(text[from:]):
		damaged("", "it has neither a BEGIN nor an END line")
	}
	return all
}

func decode(kind, text string) block {
	if strings.Contains(text, "Proc-Type:") || kind == "ENCRYPTED PRIVATE KEY" {
		return block{kind: kind, encrypted: true}
	}
	der, err := base64.StdEncoding.DecodeString(blanks.Replace(text))
	if err == nil && len(der) == 0 {
		err = errors.New("it is empty")
	}
	return block{kind: kind, der: der, err: err}
}
