//go:build openssl

package transport_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/transport"
)

// The commands of the manual make certificates with which nodes talk to each other.
func TestCommandsForCertificates(t *testing.T) {
	page, err := os.ReadFile("../docs/tasks/deploy.md")
	if err != nil {
		t.Fatal(err)
	}
	script := regexp.MustCompile("(?s)\n### Issue certificates\n.*?\n```sh\n(.*?)\n```\n").FindSubmatch(page)
	if script == nil {
		t.Fatal("the page has no commands under Issue certificates")
	}
	dir := t.TempDir()
	// listenFiles calls its cluster prod.
	cmd := exec.Command("sh", "-ec", strings.ReplaceAll(string(script[1]), "orders", "prod"))
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	nodes := map[cluster.NodeID]transport.Transport{}
	for _, id := range []cluster.NodeID{"n1", "n2", "n3"} {
		f := transport.TLSFiles{CertFile: filepath.Join(dir, string(id)+".pem"), KeyFile: filepath.Join(dir, string(id)+".key"), CAFile: filepath.Join(dir, "ca.pem")}
		log := new(logBuffer)
		nodes[id] = listenFiles(t, id, f, log)
		if text := log.String(); !regexp.MustCompile(`authorities=1`).MatchString(text) || regexp.MustCompile(`\[WARN\]`).MatchString(text) {
			t.Errorf("%s: %s", id, text)
		}
		nodes[id].Handle("test", func(s transport.Stream) { _, _ = s.Recv(t.Context()) })
	}
	for from, a := range nodes {
		for to, b := range nodes {
			s, err := a.Dial(t.Context(), transport.Peer{ID: to, Addr: b.Addr()}, "test")
			if err != nil {
				t.Errorf("%s to %s: %v", from, to, err)
				continue
			}
			s.Close()
		}
	}
}
