package packed_test

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/hessonite/kv/internal/packed"
	"github.com/hessonite/kv/kvage"
)

var content = strings.Repeat("the content of a file, ", 20)

func ciphers(t testing.TB) []packed.Cipher {
	keys, err := kvage.Generate()
	c, bad := kvage.New(keys)
	if err != nil || bad != nil {
		t.Fatal(err, bad)
	}
	return []packed.Cipher{nil, c}
}

func pack(t testing.TB, c packed.Cipher) []byte {
	var file bytes.Buffer
	m, err := (&packed.Packer{Cipher: c}).Pack(&file, func(w io.Writer) error {
		_, err := io.WriteString(w, content)
		return err
	})
	want := packed.Measure{Stored: int64(file.Len()), Plain: int64(len(content)),
		Sum: packed.SumOf(file.Bytes())}
	if err != nil || m != want || m.Stored >= m.Plain {
		t.Fatalf("%+v, want %+v: %v", m, want, err)
	}
	return file.Bytes()
}

// Wherever a file ends, its reader tells a short file from a source that has failed.
func TestShortFileAndFailedSource(t *testing.T) {
	errSource := errors.New("the connection is lost")
	for _, c := range ciphers(t) {
		file := pack(t, c)
		if got, err := io.ReadAll(packed.Open(bytes.NewReader(file), c)); string(got) != content {
			t.Fatalf("%q, %v", got, err)
		}
		for n := 4; n < len(file); n++ {
			_, short := io.ReadAll(packed.Open(bytes.NewReader(file[:n]), c))
			_, failed := io.ReadAll(packed.Open(
				io.MultiReader(bytes.NewReader(file[:n]), iotest.ErrReader(errSource)), c))
			if !errors.Is(short, packed.ErrDamaged) || failed != errSource {
				t.Fatalf("after %d of %d bytes: %v; %v", n, len(file), short, failed)
			}
		}
	}
}

func TestLargeWindowIsRefused(t *testing.T) {
	const frame = "\x28\xb5\x2f\xfd\x00\xa0\x01\x00\x00" // empty, with a window of 1 GiB
	if _, err := io.ReadAll(packed.Open(strings.NewReader(frame), nil)); !errors.Is(err,
		packed.ErrWindow) {
		t.Error(err)
	}
}

func TestFilesOfTheZstdProgram(t *testing.T) {
	const long = "\x28\xb5\x2f\xfd\x00\x88\x19\x00\x00abc" // with the window of --long
	const skippable = "\x50\x2a\x4d\x18\x01\x00\x00\x00x"  // as pzstd begins a file
	for _, file := range []string{long, skippable + "\x28\xb5\x2f\xfd\x00\x00\x19\x00\x00abc"} {
		if got, err := io.ReadAll(packed.Open(strings.NewReader(file), nil)); string(got) != "abc" ||
			err != nil {
			t.Errorf("%q: got %q, %v", file, got, err)
		}
	}
}

func FuzzOpen(f *testing.F) {
	all := ciphers(f)
	for i, c := range all {
		f.Add(pack(f, c), i == 1)
	}
	f.Fuzz(func(t *testing.T, file []byte, decrypt bool) {
		c := map[bool]packed.Cipher{true: all[1]}[decrypt]
		n, err := io.Copy(io.Discard,
			packed.Bounded(packed.Open(bytes.NewReader(file), c), new(int64(1<<20))))
		if n > 1<<20 || err != nil && !errors.Is(err, packed.ErrDamaged) && err != packed.ErrKey &&
			err != packed.ErrWindow {
			t.Fatal(n, err)
		}
	})
}
