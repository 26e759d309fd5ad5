//go:build openssl

package main

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"
)

// The commands of docs/tasks/deploy.md make certificates that the nodes accept.
func TestTLS(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/tasks/deploy.md")
	if err != nil {
		t.Fatal(err)
	}
	commands := regexp.MustCompile("(?s)\n### Issue certificates\n.*?\n```sh\n(.*?)```").FindSubmatch(page)
	if commands == nil {
		t.Fatal("the page has no commands for certificates")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	openssl := exec.CommandContext(ctx, "sh", "-ec", string(commands[1]))
	openssl.Dir = t.TempDir()
	if out, err := openssl.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	hosts := newHosts(t, "-tls", openssl.Dir)
	start(ctx, t, hosts...)
	hosts[0].put(ctx, t, "secret")
	hosts[1].expect(ctx, t, "secret")
	for _, h := range hosts {
		if !strings.Contains(h.log.String(), "read the TLS files cert=") {
			t.Errorf("the log of %s does not say that it has read the files", h.id)
		}
	}
}
