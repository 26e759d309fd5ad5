package kvctl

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

// dirKeyFlag is the name of the flag that gives dirKeys.
const dirKeyFlag = "encryption-key-file"

// dirKeys are the keys of encrypted data directories, as in kv.Options. The first one is for a new
// directory. A host that has stopped during a change of its key needs two.
type dirKeys [][]byte

// define adds the flag to f.
func (k *dirKeys) define(f *flag.FlagSet) {
	k.defineWith(f, parseDirKeys)
}

// defineWith is define for a file that parse understands.
func (k *dirKeys) defineWith(f *flag.FlagSet, parse func(string) (dirKeys, error)) {
	f.Var(dirKeysValue{k, parse, new(error)}, dirKeyFlag,
		"`FILE` with the key of an encrypted directory")
}

// first returns the key for a new directory, or nil.
func (k dirKeys) first() []byte {
	if len(k) == 0 {
		return nil
	}
	return k[0]
}

// dirKeysValue keeps its error for dirKeysError. Package flag would print the argument with it, and
// that may be the key itself.
type dirKeysValue struct {
	keys  *dirKeys
	parse func(string) (dirKeys, error)
	err   *error
}

func (dirKeysValue) String() string { return "" }

func (v dirKeysValue) Set(name string) (err error) {
	*v.keys, err = readKeys(name, v.parse)
	*v.err = errors.Join(*v.err, err)
	return nil
}

// readDirKeys reads a file as the flag does.
func readDirKeys(name string) (dirKeys, error) { return readKeys(name, parseDirKeys) }

func readKeys(name string, parse func(string) (dirKeys, error)) (dirKeys, error) {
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

// dirKeysError returns why the file of the flag could not be read, if the command has that flag.
func dirKeysError(f *flag.FlagSet) error {
	given := f.Lookup(dirKeyFlag)
	if given == nil {
		return nil
	}
	if err := *given.Value.(dirKeysValue).err; err != nil {
		return fmt.Errorf("-%s: %w", dirKeyFlag, err)
	}
	return nil
}

// parseDirKeys takes the 32 bytes of one key, or words in hexadecimal or base64.
func parseDirKeys(content string) (keys dirKeys, _ error) {
	if len(content) == 32 {
		return dirKeys{[]byte(content)}, nil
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
