package kvhost

import (
	"bytes"
	"os"
	"path/filepath"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/crypt"
	"github.com/hessonite/kv/kvhost/internal/mux"
)

// ownKeys copies the encryption keys. The host opens nodes for as long as it runs, and the caller
// may wipe its keys after Open.
func ownKeys(o *kv.Options) {
	o.EncryptionKey = bytes.Clone(o.EncryptionKey)
	given := o.OldEncryptionKeys
	o.OldEncryptionKeys = nil
	for _, key := range given {
		o.OldEncryptionKeys = append(o.OldEncryptionKeys, bytes.Clone(key))
	}
}

// secrets returns all encryption keys, beginning with the wanted one.
func (c *settings) secrets() [][]byte {
	return append([][]byte{c.Node.EncryptionKey}, c.Node.OldEncryptionKeys...)
}

// checkKeys refuses a directory in which any store lacks its key, before the voter or another node
// has changed anything.
func (c *settings) checkKeys() (err error) {
	if c.keys, err = crypt.NewKeys(c.secrets()...); err != nil || c.Dir == "" {
		return err
	}
	dirs := []string{c.Dir}       // a standalone node
	files, _ := os.ReadDir(c.Dir) // the voter reports a faulty disk
	for _, f := range files {
		if stem, _ := mux.Parse(cluster.NodeID(f.Name())); stem == nodeDir {
			dirs = append(dirs, filepath.Join(c.Dir, f.Name()))
		}
	}
	for _, dir := range dirs {
		if _, err := c.keys.Find(dir, datadir.KeyID(dir)); err != nil {
			return storeError(c.Dir, err)
		}
	}
	return nil
}

// needsRekey reports whether opening a node copies its store, to give it the wanted key.
func (c *settings) needsRekey(number int) bool {
	return datadir.KeyID(c.dirOf(number)) != c.keys.Wanted().ID()
}
