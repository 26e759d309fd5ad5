package source

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"io"

	"github.com/hessonite/kv/internal/textfile"
)

const (
	byteOrderMark = "\ufeff"
	replacement   = "\ufffd"
)

var (
	errZeroBytes = errors.New("the file has zero bytes, as UTF-16 without a byte-order mark " +
		"has; save it as UTF-8, or give -from for another format")
	errHalfCharacter = errors.New(`it has half a character of UTF-16, or U+FFFD, which stands ` +
		`for one; if you mean that character, write \ufffd, or save the file as UTF-8`)
)

// text returns the text of a file, which may be compressed with gzip. wide says that the file is in
// UTF-16, so that U+FFFD in the text may stand for bytes that could not be read.
func text(file io.Reader) (_ *bufio.Reader, wide bool, _ error) {
	r := bufio.NewReader(file)
	if start, _ := r.Peek(2); string(start) == "\x1f\x8b" {
		unpacked, err := gzip.NewReader(r)
		if err != nil {
			return nil, false, err
		}
		r = bufio.NewReader(unpacked)
	}
	start, err := r.Peek(startBytes)
	if kind := foreign(start); kind != nil {
		return nil, false, kind
	}
	if err != nil && err != io.EOF {
		return nil, false, err
	}
	wide = len(start) > 0 && start[0] >= 0xfe
	r = bufio.NewReaderSize(textfile.NewReader(r), 64<<10)
	if start, _ := r.Peek(2); bytes.IndexByte(start, 0) >= 0 {
		return nil, false, errZeroBytes
	}
	return r, wide, nil
}
