package transport_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/transport"
)

func listenFiles(t *testing.T, id cluster.NodeID, f transport.TLSFiles, log *logBuffer) transport.Transport {
	t.Helper()
	o := transport.TCPOptions{NodeID: id, ClusterID: "prod", TLSFiles: f}
	if log != nil {
		o.Logger = hclog.New(&hclog.LoggerOptions{Output: log})
	}
	tr, err := transport.ListenTCP("127.0.0.1:0", o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { tr.Close() })
	return tr
}

func TestTLSOptionsExcludeEachOther(t *testing.T) {
	ca := newAuthority(t)
	f := ca.files(t, ca.issue(t, uri("", "a")))
	both := transport.TCPOptions{NodeID: "a", TLSFiles: f, TLS: ca.config(t, ca.issue(t))}
	if err := both.Validate(); err == nil || !strings.Contains(err.Error(), "both") {
		t.Errorf("TLS and TLSFiles: %v", err)
	}
	part := transport.TCPOptions{NodeID: "a", TLSFiles: transport.TLSFiles{CertFile: filepath.Join(t.TempDir(), "x")}}
	if err := part.Validate(); err == nil || !strings.Contains(err.Error(), "CAFile") {
		t.Errorf("a part of the files: %v", err)
	}
}
