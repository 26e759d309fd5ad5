package main

import (
	"context"
	"errors"
	"flag"
	"io"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/kvage"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
)

// withSecrets changes to a new directory that has a file for each secret.
func withSecrets(t *testing.T) {
	t.Chdir(t.TempDir())
	keys, err := kvage.Generate()
	for name, content := range map[string]string{"password": "sesame\r\n", "empty": "",
		"key": strings.Repeat("k", 32), "public": keys.Public} {
		err = errors.Join(err, os.WriteFile(name, []byte(content), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
}

func configured(line string) (config, error) {
	f := flag.NewFlagSet("webhooks", flag.ContinueOnError)
	f.SetOutput(io.Discard)
	c, err := configure(f, strings.Fields(line))
	c.host.Log = nil
	return c, err
}

func TestFlagsThatWouldExposeDataAreRefused(t *testing.T) {
	withSecrets(t)
	for line, says := range map[string]string{
		"-ops :1": "-password-file", "-ops :1 -password-file empty": "not be empty",
		"-key-file key -archive a": "-archive-key-file", "-archive=": "is empty",
		"-archive a -archive-key-file key": "age1", "-key-file=": "no such file",
	} {
		if _, err := configured(line); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: got %v, want %q", line, err, says)
		}
	}
}

func TestAsInProduction(t *testing.T) {
	testkit.RealTime(t)
	withSecrets(t)
	api, ops := testport.Addr(t), testport.Addr(t)
	t.Setenv("KVCTL_TOKEN", "the token of the operators")
	c, err := configured("-id a -peers a=" + testport.Addr(t) + " -http " + api + " -ops " + ops +
		" -password-file password -key-file key -archive archive -archive-key-file public")
	if err != nil {
		t.Fatal(err)
	}
	c.cuts.Every, c.host.Heartbeat = 100*time.Millisecond, 50*time.Millisecond
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	var ended error
	done := make(chan struct{})
	go func() { defer close(done); defer stop(); ended = run(ctx, c) }()
	defer func() { stop(); <-done }()

	poll := time.Tick(10 * time.Millisecond)
	// await repeats a request until its answer has the status and the text.
	await := func(method, url, status, text string) {
		t.Helper()
		for got := ""; !strings.HasPrefix(got, status) || !strings.Contains(got, text); {
			r, _ := http.NewRequestWithContext(ctx, method, "http://"+url, nil)
			r.Close = true
			if answer, err := http.DefaultClient.Do(r); err == nil {
				body, _ := io.ReadAll(answer.Body)
				got, _ = answer.Status+string(body), answer.Body.Close()
			} else if ctx.Err() != nil {
				<-done
				t.Fatalf("%s: got %.500s, want %s with %q; run: %v", url, got, status, text, ended)
			}
			<-poll
		}
	}
	await("GET", api+"/readyz", "200", "")
	await("PUT", api+"/tenants/confidential", "200", "confidential")
	for _, path := range []string{"/jobs", "/status/cluster"} {
		await("GET", ops+path, "401", "")
		await("GET", "ann:wrong@"+ops+path, "401", "")
		await("GET", api+path, "404", "")
	}
	await("GET", api+"/admin/v1/status", "404", "")
	await("GET", ops+"/admin/v1/status", "401", "")
	await("GET", "ann:sesame@"+ops+"/jobs", "200", "chores")
	await("GET", "ann:sesame@"+ops+"/status/cluster", "200", "deliveries")
	await("GET", ops+"/metrics", "200", `hessonite_queue_up{node="a",queue="outbox"} 1`)
	moments, _ := kvarchive.Moments(ctx, c.archive)
	for ; len(moments) == 0 && ctx.Err() == nil; <-poll {
		moments, _ = kvarchive.Moments(ctx, c.archive)
	}
	if stop(); len(moments) == 0 {
		t.Error("got no cut")
	}
	if <-done; ended != nil {
		t.Error(ended)
	}

	encrypted := 0
	_ = fs.WalkDir(os.DirFS("."), ".", func(name string, _ fs.DirEntry, _ error) error {
		b, _ := os.ReadFile(name)
		if strings.HasPrefix(string(b), "age-encryption.org/") {
			encrypted++
		} else if strings.Contains(string(b), "confidential") {
			t.Errorf("got plain text in %s", name)
		}
		return nil
	})
	c.host.Node.EncryptionKey = nil
	if _, err := kvhost.Open(t.Context(), c.host); !errors.Is(err, kv.ErrEncryptionKey) ||
		encrypted == 0 {
		t.Errorf("got %v without the key, and %d encrypted files in the archive", err, encrypted)
	}
}
