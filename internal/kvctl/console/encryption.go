package console

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"strings"

	"github.com/hessonite/kv/internal/admin"
)

// DirKeyFlag is the name of the flag that gives DirKeys.
const DirKeyFlag = "encryption-key-file"

// DirKeys are the keys of encrypted data directories, as in kv.Options. The first one is for a new
// directory. A host that has stopped during a change of its key needs two.
type DirKeys [][]byte

// Define adds the flag to f.
func (k *DirKeys) Define(f *flag.FlagSet) {
	k.DefineWith(f, parseDirKeys)
}

// DefineWith is Define for a file that parse understands.
func (k *DirKeys) DefineWith(f *flag.FlagSet, parse func(string) (DirKeys, error)) {
	f.Var(dirKeysValue{k, parse, new(error)}, DirKeyFlag,
		"`FILE` with the key of an encrypted directory")
}

// First returns the key for a new directory, or nil.
func (k DirKeys) First() []byte {
	if len(k) == 0 {
		return nil
	}
	return k[0]
}

// dirKeysValue keeps its error for DirKeysError. Package flag would print the argument with it, and
// that may be the key itself.
type dirKeysValue struct {
	keys  *DirKeys
	parse func(string) (DirKeys, error)
	err   *error
}

func (dirKeysValue) String() string { return "" }

func (v dirKeysValue) Set(name string) (err error) {
	*v.keys, err = readKeys(name, v.parse)
	*v.err = errors.Join(*v.err, err)
	return nil
}

// ReadDirKeys reads a file as the flag does.
func ReadDirKeys(name string) (DirKeys, error) { return readKeys(name, parseDirKeys) }

func readKeys(name string, parse func(string) (DirKeys, error)) (DirKeys, error) {
	content, err := readSecretFile(name)
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, fmt.Errorf("it takes the name of a file, and this one cannot be read: %w",
			e.Err)
	}
	if err != nil {
		return nil, err
	}
	return parse(content)
}

// DirKeysError returns why the file of the flag could not be read, if the command has that flag.
func DirKeysError(f *flag.FlagSet) error {
	given := f.Lookup(DirKeyFlag)
	if given == nil {
		return nil
	}
	if err := *given.Value.(dirKeysValue).err; err != nil {
		return fmt.Errorf("-%s: %w", DirKeyFlag, err)
	}
	return nil
}

// parseDirKeys takes the 32 bytes of one key, or words in hexadecimal or base64.
func parseDirKeys(content string) (keys DirKeys, _ error) {
	if len(content) == 32 {
		return DirKeys{[]byte(content)}, nil
	}
	for _, word := range strings.Fields(admin.TokenIn(content)) {
		key, err := hex.DecodeString(word)
		if err != nil {
			key, err = base64.StdEncoding.DecodeString(word)
		}
		if err != nil || len(key) != 32 {
			keys = nil
			break
		}
		keys = append(keys, key)
	}
	if keys == nil {
		return nil, errors.New("the file must have exactly the 32 bytes of the key, or the " +
			"key in hexadecimal or base64")
	}
	return keys, nil
}
