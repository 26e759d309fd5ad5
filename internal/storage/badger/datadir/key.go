package datadir

import (
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/hessonite/kv/internal/storage/crypt"
)

// META names the key of the directory by its ID, under META's checksum. So a wrong key is told from
// damage before any other file is read.

// encryptedFormats is what a key adds to the format in the file, so that earlier releases refuse
// the directory. In memory, Meta.Format is without it.
const encryptedFormats = 2

// KeyID returns the ID of the key that a directory needs. It is "" if the directory needs none, or
// if only Open can tell what is wrong with it.
func KeyID(dir string) string {
	b, err := os.ReadFile(filepath.Join(dir, MetaFile))
	var m Meta
	if err != nil || json.Unmarshal(b, &m) != nil || m.isDamaged() || m.Format > lastFormat ||
		!m.Ready {
		return ""
	}
	return m.Key
}

// findKey sets d.Key. A directory in which nothing was ever stored takes the wanted key.
func (d *Dir) findKey(keys crypt.Keys) (err error) {
	if !d.Meta.Ready {
		d.Meta.Key = keys.Wanted().ID()
	}
	d.Key, err = keys.Find(d.Path, d.Meta.Key)
	return err
}

// SwitchKey makes a database the base that is encrypted with another key, in one step. The caller
// has flushed the database, and nobody else uses the directory. After an error, the next Open may
// find either base. FinishSwitch must follow before the directory is used.
func (d *Dir) SwitchKey(name string, key *crypt.Key) error {
	if err := d.syncNames(); err != nil {
		return err
	}
	files, err := d.sizesOf(name, false)
	if err == nil {
		err = d.ChangeMeta(func(m *Meta) {
			m.Key = key.ID()
			m.Base = name
			m.Files = files
		})
	}
	if err == nil {
		d.Key = key
	}
	return err
}

// FinishSwitch lets CURRENT name the base again after SwitchKey, also that of an earlier process.
// Only then may the former base be removed: that process may not have flushed META.
func (d *Dir) FinishSwitch() error {
	if d.Meta.Base == "" {
		return nil
	}
	if err := d.SetCurrent(d.Meta.Base); err != nil {
		return err
	}
	return d.ChangeMeta(func(m *Meta) { m.Base = "" })
}
