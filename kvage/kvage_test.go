package kvage_test

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvage"
)

func generate(t *testing.T) kvage.Keys {
	keys, err := kvage.Generate()
	testcluster.Must(t, err)
	return keys
}

func cipher(t *testing.T, keys kvage.Keys) *kvage.Cipher {
	c, err := kvage.New(keys)
	testcluster.Must(t, err)
	return c
}

func TestEachPrivateKeyDecrypts(t *testing.T) {
	a, b := generate(t), generate(t)
	both := cipher(t, kvage.Keys{Public: a.Public + "\n" + b.Public})
	if both.ID() != cipher(t, kvage.Keys{Public: b.Public + "\r\n\n" + a.Public}).ID() ||
		both.ID() == cipher(t, a).ID() {
		t.Error("the ID does not follow the set of public keys")
	}
	var file bytes.Buffer
	w, err := both.Encrypt(&file)
	testcluster.Must(t, err)
	_, err = io.WriteString(w, "secret")
	testcluster.Must(t, errors.Join(err, w.Close()))
	for _, private := range []string{a.Private, "\ufeff# a comment\r\n" + b.Private + "\r\n",
		"# a comment\r" + a.Private, "\xff\xfe" + inUTF16(a.Private+"\r\n")} {
		r, err := cipher(t, kvage.Keys{Private: private}).Decrypt(bytes.NewReader(file.Bytes()))
		testcluster.Must(t, err)
		if got, err := io.ReadAll(r); string(got) != "secret" {
			t.Errorf("%q, %v", got, err)
		}
	}
}

func TestBadKeysAreNotQuoted(t *testing.T) {
	good := generate(t)
	for _, keys := range []kvage.Keys{{}, {Public: good.Private}, {Private: good.Private[:70]}} {
		if _, err := kvage.New(keys); !errors.Is(err, kv.ErrInvalid) ||
			strings.Contains(err.Error(), good.Private[20:30]) {
			t.Error(err)
		}
	}
}

// inUTF16 returns ASCII in UTF-16LE, without a byte-order mark.
func inUTF16(text string) string { return strings.Join(strings.Split(text, ""), "\x00") + "\x00" }

func TestUTF16WithoutAMarkIsNamed(t *testing.T) {
	_, err := kvage.New(kvage.Keys{Private: inUTF16(generate(t).Private)})
	if !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), "byte-order mark") {
		t.Error(err)
	}
}
