package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/kvage"
	"github.com/hessonite/kv/kvarchive"
)

func KeygenCommand() console.Command {
	return console.Command{
		Name: "keygen", Args: "FILE", Min: 1, Max: 1, Files: true,
		Summary: "make a pair of keys for encrypted backups",
		About: `It writes the private key into the new FILE, and prints the public key. Give the
public key to kvctl backup -encrypt, or to package kvage on the hosts. Keep FILE
elsewhere: without it, nobody can restore. Keys of age-keygen work too.`,
		Examples: "kvctl keygen backup.key",
		Setup:    console.NoFlags(generateKeys),
	}
}

func generateKeys(_ context.Context, c *console.Console, args []string) error {
	keys, err := kvage.Generate()
	if err != nil {
		return err
	}
	f, err := os.OpenFile(args[0], os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "# public key: %s\n%s\n", keys.Public, keys.Private)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(args[0]))
	}
	_, err = fmt.Fprintln(c.Out, keys.Public)
	return err
}

// publicKeys returns the cipher for a list with commas, or nil if that is empty.
func publicKeys(list string) (kvarchive.Cipher, error) {
	if list == "" {
		return nil, nil
	}
	c, err := kvage.New(kvage.Keys{Public: strings.ReplaceAll(list, ",", "\n")})
	if err != nil {
		return nil, console.Usagef("-encrypt: %v", err)
	}
	return c, nil
}

const privateKeyUsage = "decrypt with the private key in `FILE`"

// privateKeys returns the cipher for a file of private keys, or nil if there is no path.
func privateKeys(path string) (kvarchive.Cipher, error) {
	if path == "" {
		return nil, nil
	}
	if strings.HasPrefix(path, "AGE-SECRET-KEY-") { // an error would print it
		return nil, console.Usagef("-decrypt takes the file with the key, not the key")
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, 1<<20))
	if err != nil {
		return nil, err
	}
	c, err := kvage.New(kvage.Keys{Private: string(text)})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

var errNeedsKey = errors.New("it is encrypted; give its private key with -decrypt FILE")
