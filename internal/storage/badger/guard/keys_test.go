package guard

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/crypt"
)

func FuzzRegistry(f *testing.F) {
	dir := f.TempDir()
	path := filepath.Join(dir, badger.KeyRegistryFileName)
	key, err := crypt.New(make([]byte, crypt.KeySize))
	check(f, err)
	check(f, MakeDataKey(dir, key))
	whole, err := os.ReadFile(path)
	check(f, err)
	_, err = ReadDataKey(dir, key)
	check(f, err)
	f.Add(whole)
	f.Add(whole[:registryHeader])
	f.Add(append(bytes.Clone(whole[:registryHeader]), bytes.Repeat([]byte{0xff}, 20)...))
	f.Add(append(bytes.Clone(whole), bytes.Repeat([]byte{0xff}, 300)...))
	f.Fuzz(func(t *testing.T, b []byte) {
		check(t, os.WriteFile(path, b, 0o600))
		var dk *pb.DataKey
		bounded(t, len(b), func() { dk, err = ReadDataKey(dir, key) })
		if !errors.Is(err, storage.ErrDamaged) && len(dk.GetData()) != crypt.KeySize {
			t.Fatalf("the key has %d bytes: %v", len(dk.GetData()), err)
		}
	})
}

func FuzzValueLog(f *testing.F) {
	head := append(binary.BigEndian.AppendUint64(nil, dataKeyID), "twelve bytes"...)
	f.Add(head)
	f.Add(append(bytes.Clone(head), append([]byte{0, 0, 20, 5, 0}, make([]byte, 29)...)...))
	f.Add(append(bytes.Clone(head), bytes.Repeat([]byte{0xff}, 40)...))
	f.Add(make([]byte, 30))
	dir, dk := f.TempDir(), &pb.DataKey{KeyId: dataKeyID, Data: make([]byte, crypt.KeySize)}
	f.Fuzz(func(t *testing.T, b []byte) {
		check(t, os.WriteFile(filepath.Join(dir, "000001.vlog"), b, 0o600))
		var err error
		bounded(t, len(b), func() { _, err = VerifyLogs(dir, dk) })
		if err != nil && !errors.Is(err, storage.ErrDamaged) {
			t.Fatal(err)
		}
	})
}
