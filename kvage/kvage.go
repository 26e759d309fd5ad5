package kvage

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"filippo.io/age"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/packed"
	"github.com/hessonite/kv/internal/textfile"
)

// Keys are the keys of a Cipher, as text. In both fields, each key has a line. Empty lines, and
// those that begin with "#", do not count. A byte-order mark may select UTF-16.
type Keys struct {
	// Public has the keys for which files are encrypted, such as "age1ql3z…". The private key of
	// any one of them decrypts.
	Public string
	// Private has the keys with which files are decrypted: the content of a file of age-keygen.
	Private string
}

// Cipher is a kvarchive.Cipher. It is safe for concurrent use.
type Cipher struct {
	id         string
	recipients []age.Recipient
	identities []age.Identity
}

// New returns a cipher that encrypts if it has public keys, and decrypts if it has private ones. It
// fails with kv.ErrInvalid if a key is malformed, or if there is none. No error quotes a key.
func New(k Keys) (*Cipher, error) {
	public, private := lines(k.Public), lines(k.Private)
	if strings.Contains(strings.Join(slices.Concat(public, private), ""), "\x00") {
		return nil, fmt.Errorf("kvage: %w: the keys have zero bytes, as UTF-16 without a "+
			"byte-order mark has; save them as UTF-8", kv.ErrInvalid)
	}
	if len(public)+len(private) == 0 {
		return nil, fmt.Errorf("kvage: %w: there is no key", kv.ErrInvalid)
	}
	c := &Cipher{}
	for i, line := range public {
		//lint:ignore SA1019 its successor refuses X25519 keys, which users have
		list, err := age.ParseRecipients(strings.NewReader(line))
		if err != nil {
			return nil,
				fmt.Errorf("kvage: %w: public key %d must be whole, and begin with \"age1\"",
					kv.ErrInvalid, i+1)
		}
		c.recipients = append(c.recipients, list...)
	}
	for i, line := range private {
		list, err := age.ParseIdentities(strings.NewReader(line))
		if err != nil {
			return nil, fmt.Errorf("kvage: %w: private key %d must be whole, and begin with "+
				"\"AGE-SECRET-KEY-\"", kv.ErrInvalid, i+1)
		}
		c.identities = append(c.identities, list...)
	}
	slices.Sort(public)
	sum := sha256.Sum256([]byte(strings.Join(slices.Compact(public), "\n")))
	c.id = fmt.Sprintf("age-%x", sum[:8])
	return c, nil
}

func lines(content string) (keys []string) {
	endsLine := func(r rune) bool { return r == '\n' || r == '\r' }
	for line := range strings.FieldsFuncSeq(textfile.Text([]byte(content)), endsLine) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			keys = append(keys, line)
		}
	}
	return keys
}

// Generate returns a new pair of keys.
func Generate() (Keys, error) {
	//lint:ignore SA1019 age encrypts no file for a post-quantum key beside a user's X25519 key
	id, err := age.GenerateX25519Identity()
	if err != nil {
		return Keys{}, fmt.Errorf("kvage: %w", err)
	}
	return Keys{Public: id.Recipient().String(), Private: id.String()}, nil
}

// ID is a checksum of the public keys.
func (c *Cipher) ID() string { return c.id }

// Encrypt returns a writer that encrypts into dst. The file is whole once that is closed.
func (c *Cipher) Encrypt(dst io.Writer) (io.WriteCloser, error) {
	if len(c.recipients) == 0 {
		return nil, fmt.Errorf("kvage: %w: to encrypt, give a public key", kv.ErrInvalid)
	}
	return age.Encrypt(dst, c.recipients...)
}

// Decrypt returns the content of a file. The error matches kvarchive.ErrKey if no private key fits.
func (c *Cipher) Decrypt(src io.Reader) (io.Reader, error) {
	if len(c.identities) == 0 {
		return nil, packed.ErrKey
	}
	header := &io.LimitedReader{R: src, N: maxHeader}
	r, err := age.Decrypt(header, c.identities...)
	if errors.As(err, new(*age.NoIdentityMatchError)) {
		return nil, packed.ErrKey
	}
	header.N = 1<<63 - 1
	return r, err
}

// maxHeader is enough for a hundred keys of the largest kind.
const maxHeader = 256 << 10
