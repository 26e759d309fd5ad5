package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// Files of certificates as people save them: the server speaks TLS with them, or says what is wrong
// with which one.
func TestCertificatesAsPeopleSaveThem(t *testing.T) {
	a, other := newAuthority(t), newAuthority(t)
	names := []string{"n1.pem", "n1.key", "ca.pem"}
	a.flags(t, "n1")
	good := map[string][]byte{}
	for _, name := range names {
		b, err := os.ReadFile(filepath.Join(a.dir, name))
		if err != nil {
			t.Fatal(err)
		}
		good[name] = b
	}
	join := func(parts ...[]byte) []byte { return bytes.Join(parts, nil) }
	wide := func(b []byte) (out []byte) { // UTF-16
		for _, c := range b {
			out = append(out, c, 0)
		}
		return out
	}
	der := func(b []byte) []byte {
		block, _ := pem.Decode(b)
		return block.Bytes
	}
	swap := func(b []byte, old, by string) []byte { return bytes.ReplaceAll(b, []byte(old), []byte(by)) }
	ca, cert, key := good["ca.pem"], good["n1.pem"], good["n1.key"]
	second := testkit.PEM(other.Cert)
	for name, tt := range map[string]struct {
		file string
		is   []byte
		says string // "": it works
	}{
		"a mark of the byte order":         {"ca.pem", join([]byte("\uFEFF"), ca), ""},
		"UTF-16 behind UTF-8":              {"ca.pem", join(second, wide(ca)), "save all of it as UTF-8"},
		"a blank before the first line":    {"ca.pem", join([]byte(" "), ca), ""},
		"DER":                              {"ca.pem", der(ca), ""},
		"END and BEGIN on one line":        {"ca.pem", join(bytes.TrimSpace(second), ca), ""},
		"one damaged character":            {"ca.pem", join(second, swap(ca, "-\nM", "-\n?")), "ca.pem: certificate 2 cannot be read"},
		"half a file":                      {"ca.pem", ca[:len(ca)/2], "ca.pem: certificate 1 cannot be read"},
		"the certificate in UTF-16":        {"n1.pem", join([]byte("\xff\xfe"), wide(cert)), ""},
		"the certificate in DER":           {"n1.pem", der(cert), ""},
		"the authority before the node":    {"n1.pem", join(ca, cert), ""},
		"another's certificate":            {"n1.pem", second, "n1.key is not the key of a certificate in "},
		"line ends of Windows in the key":  {"n1.key", swap(key, "\n", "\r\n"), ""},
		"the key in DER":                   {"n1.key", der(key), ""},
		"an encrypted key":                 {"n1.key", swap(key, "PRIVATE", "ENCRYPTED PRIVATE"), "openssl pkey -in OLD -out NEW"},
		"the certificate instead of a key": {"n1.key", cert, "n1.key holds no private key, only CERTIFICATE"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for _, n := range names {
				b := good[n]
				if n == tt.file {
					b = tt.is
				}
				if err := os.WriteFile(filepath.Join(dir, n), b, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			flags := []string{"-tls-cert", filepath.Join(dir, "n1.pem"), "-tls-key", filepath.Join(dir, "n1.key"), "-tls-ca", filepath.Join(dir, "ca.pem")}
			if tt.says != "" {
				var out, errs strings.Builder
				status := run(context.Background(), append(flags, "-listen", "127.0.0.1:0"), &out, &errs)
				if status != 1 || !strings.Contains(errs.String(), tt.says) {
					t.Errorf("status %d, %s", status, errs.String())
				}
				return
			}
			s := start(t, append(flags, "-id", "n1", "-bootstrap")...)
			c, err := tls.Dial("tcp", s.addr, &tls.Config{RootCAs: a.Pool()})
			if err != nil {
				t.Fatal(err)
			}
			c.Close()
		})
	}
}
