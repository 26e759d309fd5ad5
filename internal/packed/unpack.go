package packed

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/klauspost/compress/zstd"
)

var (
	// ErrDamaged means that the bytes of a file are wrong. A failure to read them is not that.
	ErrDamaged = errors.New("the packed file is damaged")
	// ErrKey means that a file is encrypted, and no key that opens it was given.
	ErrKey = errors.New("it is encrypted, and no key that opens it was given")
	// ErrWindow means that a file is compressed in a way that takes too much memory to read.
	ErrWindow = errors.New("zstd has packed it with a window of more than 128 MiB; " +
		"unpack it first, with zstd -d --long=31")
)

const (
	zstdMagic = "\x28\xb5\x2f\xfd"
	ageMagic  = "age-encryption.org/"
	// maxWindow bounds the memory of a reader. The zstd program has the same bound, which is enough
	// for its options --long and --ultra.
	maxWindow = 128 << 20
)

// Open returns the content of a file, which is packed or not. If the file is encrypted, c must open
// it; otherwise c is nil. Open reads nothing before the first Read, and has no goroutine.
//
// An error of r comes back as it is, and all others match ErrDamaged, ErrKey or ErrWindow.
func Open(r io.Reader, c Cipher) io.Reader { return &reader{source: source{r: r}, cipher: c} }

type reader struct {
	source  source
	cipher  Cipher
	content io.Reader // nil before the first Read
	err     error
}

// source remembers its error, because the layers above would take it for damage.
type source struct {
	r   io.Reader
	err error
}

func (s *source) Read(b []byte) (n int, _ error) {
	if s.err != nil {
		return 0, s.err
	}
	n, s.err = s.r.Read(b)
	return n, s.err
}

func (r *reader) Read(b []byte) (n int, err error) {
	if r.content == nil && r.err == nil {
		r.content, err = r.begin()
		r.err = r.explain(err)
	}
	if r.err == nil {
		n, err = r.content.Read(b)
		r.err = r.explain(err)
	}
	return n, r.err
}

func (r *reader) begin() (_ io.Reader, err error) {
	var from io.Reader = &r.source
	if r.cipher != nil {
		if from, err = r.cipher.Decrypt(from); err == io.EOF {
			return nil, io.ErrUnexpectedEOF
		} else if err != nil {
			return nil, err
		}
	}
	in := bufio.NewReader(from)
	start, err := in.Peek(len(ageMagic))
	switch {
	case err != nil && err != io.EOF:
		return nil, err
	case string(start) == ageMagic:
		return nil, ErrKey
	case strings.HasPrefix(string(start), zstdMagic), isSkippable(start):
		return zstd.NewReader(in, zstd.WithDecoderConcurrency(1),
			zstd.WithDecoderMaxWindow(maxWindow), zstd.WithDecoderMaxMemory(maxWindow))
	}
	return in, nil
}

// isSkippable reports whether a file begins with a frame that zstd skips, as those of pzstd do.
func isSkippable(start []byte) bool {
	return len(start) >= 4 && start[0]&0xf0 == 0x50 && string(start[1:4]) == "\x2a\x4d\x18"
}

func (r *reader) explain(err error) error {
	switch failed := r.source.err; {
	case err == nil:
		return nil
	case failed != nil && failed != io.EOF:
		return failed
	case err == io.EOF, errors.Is(err, ErrKey):
		return err
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return ErrWindow
	}
	// Only the text: nobody may take a wrapped io.EOF for the end.
	return fmt.Errorf("%w: %.200v", ErrDamaged, err)
}

// Bounded returns a reader that takes what it reads from a budget, and fails once that is used up.
func Bounded(r io.Reader, budget *int64) io.Reader { return bounded{r, budget} }

type bounded struct {
	r    io.Reader
	left *int64
}

func (b bounded) Read(p []byte) (int, error) {
	n, err := b.r.Read(p)
	if *b.left -= int64(n); *b.left < 0 {
		return 0, fmt.Errorf("%w: it holds more than its manifest declares", ErrDamaged)
	}
	return n, err
}
