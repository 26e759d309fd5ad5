package packed

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"hash"
	"io"

	"github.com/klauspost/compress/zstd"
)

// Cipher is kvarchive.Cipher.
type Cipher interface {
	ID() string
	Encrypt(dst io.Writer) (io.WriteCloser, error)
	Decrypt(src io.Reader) (io.Reader, error)
}

// KeyOf returns the ID of a cipher, or "" for nil.
func KeyOf(c Cipher) string {
	if c == nil {
		return ""
	}
	return c.ID()
}

// Sum is the first half of a SHA-256.
type Sum [16]byte

// SumOf returns the sum of some bytes.
func SumOf(b []byte) Sum {
	sum := sha256.Sum256(b)
	return Sum(sum[:])
}

// MarshalText returns the sum in hexadecimal digits.
func (s Sum) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, s[:]), nil }

// UnmarshalText reads what MarshalText returns.
func (s *Sum) UnmarshalText(text []byte) error {
	if len(text) != 2*len(s) {
		return errors.New("a checksum has 32 digits")
	}
	_, err := hex.Decode(s[:], text)
	return err
}

// Measure describes a packed file.
type Measure struct {
	Stored int64 `json:"stored"` // bytes of the file
	Plain  int64 `json:"plain"`  // bytes of its content
	Sum    Sum   `json:"sum"`    // of the stored bytes
}

// Meter is a writer that measures stored bytes. Its zero value is ready for use.
type Meter struct {
	hash  hash.Hash
	Bytes int64
}

func (m *Meter) Write(b []byte) (int, error) {
	if m.hash == nil {
		m.hash = sha256.New()
	}
	m.Bytes += int64(len(b))
	return m.hash.Write(b)
}

// Sum returns the sum of all that was written.
func (m *Meter) Sum() Sum {
	if m.hash == nil {
		return SumOf(nil)
	}
	return Sum(m.hash.Sum(nil))
}

// Packer packs one file after the other, and keeps its buffers in between. It has no goroutine.
type Packer struct {
	Cipher Cipher // nil: it only compresses

	encoder *zstd.Encoder
}

// Pack writes what fill writes to dst, packed. After an error, dst has no whole file.
func (p *Packer) Pack(dst io.Writer, fill func(io.Writer) error) (_ Measure, err error) {
	if p.encoder == nil {
		p.encoder, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest),
			zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20))
		if err != nil {
			return Measure{}, err
		}
	}
	var stored Meter
	out := bufio.NewWriterSize(io.MultiWriter(dst, &stored), 32<<10)
	var sealed io.WriteCloser = unclosed{out}
	if p.Cipher != nil {
		if sealed, err = p.Cipher.Encrypt(out); err != nil {
			return Measure{}, err
		}
	}
	p.encoder.Reset(sealed)
	defer p.encoder.Reset(nil) // so that it does not keep dst
	plain := &countingWriter{w: p.encoder}
	for _, step := range []func() error{
		func() error { return fill(plain) }, p.encoder.Close, sealed.Close, out.Flush,
	} {
		if err := step(); err != nil {
			return Measure{}, err
		}
	}
	return Measure{Stored: stored.Bytes, Plain: plain.n, Sum: stored.Sum()}, nil
}

type unclosed struct{ io.Writer }

func (unclosed) Close() error { return nil }

type countingWriter struct {
	w io.Writer
	n int64
}

func (c *countingWriter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.n += int64(n)
	return n, err
}
