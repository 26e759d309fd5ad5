//go:build heavy

package kvarchive

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/packed"
	"github.com/hessonite/kv/kvage"
	"github.com/hessonite/kv/kvtest"
)

func newKeys(t *testing.T) kvage.Keys {
	keys, err := kvage.Generate()
	must(t, err)
	return keys
}

func cipherOf(t *testing.T, keys kvage.Keys) Cipher {
	c, err := kvage.New(keys)
	must(t, err)
	return c
}

func publicCipher(t *testing.T, keys kvage.Keys) Cipher {
	return cipherOf(t, kvage.Keys{Public: keys.Public})
}

func TestEncryptedArchive(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		ctx, keys, secret := r.Context(), newKeys(r.T), noise(40)
		must(r, r.Node(0).Set(ctx, secret, secret))
		r.options.Cipher = publicCipher(r.T, keys)
		stop := r.run(0)
		r.work(0, 2)
		stop()
		for name, content := range r.store.objects {
			plain, _ := io.ReadAll(packed.Open(bytes.NewReader(content), nil))
			if bytes.Contains(content, secret) || bytes.Contains(plain, secret) {
				r.Errorf("%s has a key in the open", name)
			}
		}
		m := r.moments()[1]
		for _, c := range []Cipher{nil, r.options.Cipher, cipherOf(r.T, newKeys(r.T))} {
			err := Fetch(ctx, r.store, m.WithCipher(c), r.TempDir()+"/cut")
			if !errors.Is(err, ErrKey) || errors.Is(err, kv.ErrBadBackup) {
				r.Errorf("without the key: %v", err)
			}
		}
		private := m.WithCipher(cipherOf(r.T, keys))
		found, _, err := entriesOf(ctx, r.store, private)
		if must(r,
			errors.Join(err, Verify(ctx, r.store, m))); found[string(secret)] != string(secret) {
			r.Errorf("it restores %q", found)
		}
		r.store.harm(r.store.names("0001_step")[0], 900)
		for _, m := range []Moment{m, private} {
			if err := Verify(ctx, r.store, m); !errors.Is(err, kv.ErrBadBackup) {
				r.Errorf("with a flipped bit: %v", err)
			}
		}
	})
}

// No cut needs two keys, and none is stored in the open by mistake.
func TestKeysChange(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		for _, c := range []Cipher{nil, cipherOf(r.T, newKeys(r.T)), cipherOf(r.T, newKeys(r.T))} {
			r.options.Cipher = c
			stop := r.run(0)
			r.work(0, 2)
			r.checkNow()
			stop()
		}
		files := len(r.store.files())
		r.options.Cipher = nil
		r.run(0)
		r.work(0, 2)
		if a := r.Node(0).Status().Archive; !strings.Contains(a.Failure, "no Cipher") ||
			len(r.store.files()) != files {
			r.Errorf("without a cipher: %+v", a)
		}
	})
}

// inEncryptedRig runs f with two nodes, of which only the second has a key.
func inEncryptedRig(t *testing.T, f func(r *rig)) {
	kvtest.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		f(newRig(t, newStore(t), 2, kvtest.WithOptions(func(i int, o *kv.Options) {
			if i == 1 {
				o.Dir = dir
				o.EncryptionKey = bytes.Repeat([]byte{1}, 32)
			}
		})))
	})
}

func TestNoReadableArchiveOfEncryptedDataBegins(t *testing.T) {
	inEncryptedRig(t, func(r *rig) {
		for node := range 2 {
			stop := r.run(node)
			r.work(0, 2)
			r.awaitTrouble(node, every, "no backup is made", "kvctl keygen", "Options.Unencrypted")
			stop()
		}
		if len(r.store.objects) > 0 {
			r.Fatalf("the store has %q", r.store.names(""))
		}
		r.options.Cipher = cipherOf(r.T, newKeys(r.T))
		r.run(0)
		r.work(0, 2)
		r.checkNow()
		r.awaitTrouble(0, every)
	})
}

func TestAReadableArchiveThatExistsGoesOn(t *testing.T) {
	inEncryptedRig(t, func(r *rig) {
		r.options.Unencrypted = true
		stop := r.run(0)
		r.work(0, 2)
		r.checkNow()
		r.awaitTrouble(0, every)
		stop()

		r.options.Unencrypted = false
		stop = r.run(0)
		r.work(0, 2)
		r.checkNow()
		r.awaitTrouble(0, 2*every, "anybody can read it", "kvctl keygen")
		stop()

		r.store = newStore(r.T) // in another store, it would be a new archive
		r.run(0)
		r.awaitTrouble(0, 3*every, "no backup is made")
		if len(r.store.objects) > 0 {
			r.Errorf("the other store has %q", r.store.names(""))
		}
	})
}

func TestFileThatUnpacksToTooMuchIsRefused(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		r.pad(100, 1000)
		stop := r.run(0)
		pass(every / 2)
		stop()
		c, err := Describe(r.Context(), r.store, r.moments()[0])
		must(r, err)
		var bomb bytes.Buffer
		_, err = new(packed.Packer).Pack(&bomb, func(w io.Writer) error {
			_, err := w.Write(make([]byte, 16<<20))
			return err
		})
		must(r, err)
		r.store.objects[c.Groups[0].Objects[0]] = bomb.Bytes()
		n, err := io.Copy(io.Discard, c.Open(r.Context(), r.store, nil)[0][0])
		if !errors.Is(err, kv.ErrBadBackup) || n > 200_000 {
			r.Errorf("after %d bytes: %v", n, err)
		}
	})
}
