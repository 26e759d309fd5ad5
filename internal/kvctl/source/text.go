package source

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"io"
	"unicode/utf16"
	"unicode/utf8"
)

const byteOrderMark = "\ufeff"

// text returns a file as UTF-8. The file may be compressed with gzip, have a byte-order mark, or be
// in UTF-16, which `>` of PowerShell writes.
func text(file io.Reader) (*bufio.Reader, error) {
	r := bufio.NewReaderSize(file, 64<<10)
	if start, _ := r.Peek(2); string(start) == "\x1f\x8b" {
		unpacked, err := gzip.NewReader(r)
		if err != nil {
			return nil, err
		}
		r = bufio.NewReaderSize(unpacked, 64<<10)
	}
	if start, err := r.Peek(startBytes); foreign(start) != nil {
		return nil, foreign(start)
	} else if err != nil && err != io.EOF {
		return nil, err
	}
	switch start, err := r.Peek(2); {
	case err == io.EOF:
	case err != nil:
		return nil, err
	case string(start) == "\xff\xfe" || start[0] != 0 && start[1] == 0:
		r = bufio.NewReader(&utf16Reader{r: r, order: binary.LittleEndian})
	case string(start) == "\xfe\xff" || start[0] == 0 && start[1] != 0:
		r = bufio.NewReader(&utf16Reader{r: r, order: binary.BigEndian})
	}
	if start, _ := r.Peek(len(byteOrderMark)); string(start) == byteOrderMark {
		_, _ = r.Discard(len(start))
	}
	return r, nil
}

type utf16Reader struct {
	r       io.Reader
	order   binary.ByteOrder
	decoded bytes.Buffer
	err     error
}

func (u *utf16Reader) Read(p []byte) (int, error) {
	for u.err == nil && u.decoded.Len() < len(p) {
		r := u.unit()
		if utf16.IsSurrogate(r) {
			if r = utf16.DecodeRune(r, u.unit()); r == utf8.RuneError {
				u.err = errors.New("the text begins as UTF-16, but has half a character")
			}
		}
		if u.err == nil {
			u.decoded.WriteRune(r)
		}
	}
	if u.decoded.Len() == 0 {
		return 0, u.err
	}
	return u.decoded.Read(p)
}

func (u *utf16Reader) unit() rune {
	var b [2]byte
	_, u.err = io.ReadFull(u.r, b[:])
	return rune(u.order.Uint16(b[:]))
}
