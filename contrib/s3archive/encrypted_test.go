//go:build s3

package s3archive

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/packed"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/kvage"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
)

func readObject(t *testing.T, st *store, name string) []byte {
	r, err := st.Get(within(t), name)
	must(t, err)
	defer r.Close()
	content, err := io.ReadAll(r)
	must(t, err)
	return content
}

// archiveSecrets lets a host with Spread archive random entries, and returns those.
func archiveSecrets(t *testing.T, st *store, o kvhost.Options, public string) map[string]string {
	o.Spread, o.Dir = true, t.TempDir()
	ctx, stop := context.WithCancel(within(t))
	h, err := kvhost.Open(ctx, o)
	must(t, err)
	defer h.Close()
	must(t, h.Ready(ctx))
	cipher, err := kvage.New(kvage.Keys{Public: public})
	must(t, err)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() {
		_ = kvarchive.Run(ctx, h.Node(), st,
			kvarchive.Options{Every: time.Second / 10, Cipher: cipher})
	})
	secrets := map[string]string{}
	for range 3 {
		for range 20 {
			key, value := "secret/"+rand.Text(), rand.Text()
			must(t, h.Node().Set(ctx, []byte(key), []byte(value)))
			secrets[key] = value
		}
		written := time.Now()
		poll(ctx, t, func() bool { return h.Node().Status().Archive.LastCut.After(written) })
	}
	return secrets
}

func (s *server) encryptedRestore(t *testing.T) {
	st, ctx, dir := s.open(t, nil), within(t), t.TempDir()
	keys, err := kvage.Generate()
	must(t, err)
	o := kvhost.Options{Cluster: "shop", ID: "a", Peers: []string{"a=" + testport.Addr(t)}}
	secrets := archiveSecrets(t, st, o, keys.Public)
	var full string
	for object, err := range st.List(ctx, "") {
		must(t, err)
		content := readObject(t, st, object.Name)
		unpacked, _ := io.ReadAll(packed.Open(bytes.NewReader(content), nil))
		all := object.Name + string(content) + string(unpacked)
		for key, value := range secrets {
			if strings.Contains(all, key[len(key)-10:]) || strings.Contains(all, value) {
				t.Fatalf("%s has an entry in the open", object.Name)
			}
		}
		if strings.HasSuffix(object.Name, "_full") {
			full = object.Name
		}
	}

	tool, dirKey, dirKeyFile := buildTool(t, "s3fetch"), bytes.Repeat([]byte{7}, 32), dir+"/dir.key"
	must(t, os.WriteFile(dirKeyFile, fmt.Appendf(nil, "%x\n", dirKey), 0o600))
	restore := func(private, says string) {
		t.Helper()
		keyFile := filepath.Join(dir, "key")
		must(t, os.WriteFile(keyFile, []byte(private), 0o600))
		out, _ := s.command(t, tool, "-at", "latest", "-decrypt", keyFile, "-id", "a",
			"-peers", o.Peers[0], "-dir", filepath.Join(dir, "data"),
			"-encryption-key-file", dirKeyFile, bucket+"/"+st.Prefix).CombinedOutput()
		if !strings.Contains(string(out), says) {
			t.Fatalf("want %q:\n%s", says, out)
		}
	}
	other, err := kvage.Generate()
	must(t, err)
	restore(other.Private, "no key that opens it")
	whole := readObject(t, st, full)
	must(t, st.Put(ctx, full, bytes.NewReader(whole[:len(whole)-1])))
	restore(keys.Private, "has changed")
	must(t, st.Put(ctx, full, bytes.NewReader(bomb(t, keys, len(whole)))))
	restore(keys.Private, "bad backup")
	must(t, st.Put(ctx, full, bytes.NewReader(whole)))
	restore(keys.Private, "has the data")

	o.Dir = filepath.Join(dir, "data")
	wantEncrypted(t, o)
	o.Node.EncryptionKey = dirKey
	h, err := kvhost.Open(ctx, o)
	must(t, err)
	defer h.Close()
	must(t, h.Ready(ctx))
	found := map[string]string{}
	for it, err := range h.Node().Scan(ctx, []byte("secret/")) {
		must(t, err)
		found[string(it.Key)] = string(it.Value)
	}
	poll(ctx, t, func() bool { return h.Node().View().Placement.Copies > 0 })
	if p := h.Node().View().Placement; !maps.Equal(found, secrets) || !p.Spread {
		t.Errorf("%d of %d entries are restored, with %+v", len(found), len(secrets), p)
	}
}

// wantEncrypted checks that a host without a key cannot open a directory.
func wantEncrypted(t *testing.T, o kvhost.Options) {
	t.Helper()
	h, err := kvhost.Open(within(t), o)
	if err == nil {
		h.Close()
	}
	if !errors.Is(err, kv.ErrEncryptionKey) {
		t.Fatalf("opening it without a key: got %v, want ErrEncryptionKey", err)
	}
}

// bomb returns a file of that size, which begins with as many packed zeros as fit.
func bomb(t *testing.T, keys kvage.Keys, size int) []byte {
	cipher, err := kvage.New(keys)
	must(t, err)
	var file bytes.Buffer
	_, err = (&packed.Packer{Cipher: cipher}).Pack(&file, func(w io.Writer) error {
		_, err := w.Write(make([]byte, 8<<20))
		return err
	})
	if must(t, err); file.Len() > size {
		t.Fatalf("the bomb has %d bytes, and must fit into %d", file.Len(), size)
	}
	return append(file.Bytes(), make([]byte, size-file.Len())...)
}

func buildTool(t *testing.T, name string) string {
	tool := filepath.Join(t.TempDir(), name)
	out, err := exec.CommandContext(t.Context(), "go", "build", "-o", tool, "./cmd/"+name).
		CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return tool
}

func (s *server) command(t *testing.T, tool string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(within(t), tool,
		append([]string{"-endpoint", "http://" + s.addr}, args...)...)
	cmd.Env = []string{"AWS_ACCESS_KEY_ID=" + accessKey, "AWS_SECRET_ACCESS_KEY=" + secretKey}
	return cmd
}

// The answers of a bucket with versions are made up, because SeaweedFS knows only some rules.
func (s *server) versionedBucket(t *testing.T) {
	ctx := within(t)
	must(t, s.open(t, nil).Advise(ctx))
	const rule = `<Rule><Status>Enabled</Status><Filter><Prefix>%s</Prefix></Filter>` +
		`<NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays>` +
		`</NoncurrentVersionExpiration></Rule>`
	for prefix, frees := range map[string]bool{"test/": true, "other/": false} {
		st := s.open(t, func(r *http.Request, _ http.RoundTripper) (*http.Response, error) {
			answer := "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
			if r.URL.Query().Has("lifecycle") {
				answer = fmt.Sprintf("<LifecycleConfiguration>"+rule+"</LifecycleConfiguration>",
					prefix)
			}
			return &http.Response{StatusCode: http.StatusOK, Request: r,
				Body: io.NopCloser(strings.NewReader(answer))}, nil
		})
		if err := st.Advise(ctx); (err == nil) != frees {
			t.Errorf("with a rule for %s: %v", prefix, err)
		}
	}
}
