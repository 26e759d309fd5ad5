package certfile

import (
	"bytes"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/hessonite/kv/internal/testing/testkit"
)

func utf16Of(order binary.AppendByteOrder, text []byte) (b []byte) {
	for _, u := range utf16.Encode([]rune(string(text))) {
		b = order.AppendUint16(b, u)
	}
	return b
}

func join(parts ...[]byte) []byte { return bytes.Join(parts, nil) }

// Whatever a bundle of two authorities was saved as, both are read.
func TestForms(t *testing.T) {
	one, two := newAuthority(t, "one", nil), newAuthority(t, "two", nil)
	a, b := testkit.PEM(one.Cert), testkit.PEM(two.Cert)
	both := join(a, b)
	replace := func(old, by string) []byte { return []byte(strings.ReplaceAll(string(both), old, by)) }
	for name, file := range map[string][]byte{
		"as it is":                      both,
		"byte-order mark":               join([]byte("\uFEFF"), both),
		"joined files with marks":       join([]byte("\uFEFF"), a, []byte("\uFEFF"), b),
		"UTF-16, little end first":      join([]byte("\xff\xfe"), utf16Of(binary.LittleEndian, both)),
		"UTF-16, big end first":         join([]byte("\xfe\xff"), utf16Of(binary.BigEndian, both)),
		"line ends of Windows":          replace("\n", "\r\n"),
		"line ends of old Macs":         replace("\n", "\r"),
		"blanks before each line":       join([]byte("  "), replace("\n", "\n  ")),
		"blanks behind each line":       replace("\n", " \t\n"),
		"no-break spaces":               replace("\n", "\u00a0\n"),
		"empty lines":                   replace("\n", "\n\n"),
		"one line":                      replace("\n", ""),
		"no line end at the end":        bytes.TrimSpace(both),
		"END and BEGIN on one line":     join(bytes.TrimSpace(a), b),
		"text around":                   join([]byte("# Müller's CA\nsubject=CN = one\n"), a, []byte("---\n 1 s:CN = two\n"), b, []byte("bye")),
		"a key among them":              join(a, testkit.KeyPEM(t, one.Key), b),
		"the old name of a certificate": replace("CERTIFICATE", "X509 CERTIFICATE"),
		"DER":                           join(one.Cert.Raw, two.Cert.Raw),
	} {
		t.Run(name, func(t *testing.T) {
			found, err := certificates("ca.pem", file)
			if err != nil ||
				!slices.EqualFunc(found, []*x509.Certificate{one.Cert, two.Cert},
					(*x509.Certificate).Equal) {
				t.Errorf("%d certificates, %v", len(found), err)
			}
		})
	}
}

// What cannot be read is refused with the file's name, the place and what mends it.
func TestRefusedFiles(t *testing.T) {
	root := newAuthority(t, "root", nil)
	cert, key := root.Issue(t)
	_, other := root.Issue(t)
	good, goodKey := testkit.PEM(cert), testkit.KeyPEM(t, key)
	damaged := bytes.Replace(testkit.PEM(root.Cert), []byte("M"), []byte("!"), 1)
	trusted := func(b []byte) []byte {
		return bytes.ReplaceAll(b, []byte("CERTIFICATE"), []byte("TRUSTED CERTIFICATE"))
	}
	ec, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	sealed := pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Headers: map[string]string{"Proc-Type": "4,ENCRYPTED", "DEK-Info": "AES-128-CBC,00"}, Bytes: ec})
	for name, tt := range map[string]struct {
		cert, key []byte
		says      string
	}{
		"the second is damaged":  {join(good, damaged), goodKey, "node.pem: certificate 2 cannot be read: illegal base64"},
		"the first has no BEGIN": {join(good[5:], good), goodKey, "node.pem: certificate 1 cannot be read: it has no BEGIN line"},
		"the last has no END":    {join(good, good[:300]), goodKey, "node.pem: certificate 2 cannot be read: it has no END line"},
		"dashes of a typesetter": {bytes.ReplaceAll(good, []byte("--"), []byte("–")), goodKey, "neither a BEGIN nor an END"},
		"UTF-16 without a mark":  {utf16Of(binary.LittleEndian, good), goodKey, "node.pem has UTF-16"},
		"a key without a mark":   {good, utf16Of(binary.BigEndian, goodKey), "node.key has UTF-16"},
		"UTF-16 behind UTF-8": {join(good, utf16Of(binary.LittleEndian, good)), goodKey,
			"save all of it as UTF-8"},
		"UTF-8 behind UTF-16": {join([]byte("\xff\xfe"), utf16Of(binary.LittleEndian, good), good),
			goodKey, "save all of it as UTF-8"},
		"for openssl only":        {trusted(good), goodKey, "openssl x509 -in"},
		"empty":                   {nil, goodKey, "node.pem holds no certificate: it is empty"},
		"the key instead":         {goodKey, goodKey, "node.pem holds no certificate, only PRIVATE KEY"},
		"a binary key instead":    {ec, goodKey, "node.pem holds a private key where certificates belong"},
		"the certificate instead": {good, good, "node.key holds no private key, only CERTIFICATE"},
		"another key": {good, testkit.KeyPEM(t, other),
			"node.key is not the key of a certificate in node.pem"},
		"encrypted": {good, bytes.ReplaceAll(goodKey, []byte("PRIVATE"),
			[]byte("ENCRYPTED PRIVATE")), "node.key is encrypted"},
		"encrypted, the old way": {good, sealed, "node.key is encrypted"},
		"a key of OpenSSH": {good, bytes.ReplaceAll(goodKey, []byte("PRIVATE"),
			[]byte("OPENSSH PRIVATE")), "ssh-keygen -p -m PEM"},
		"a damaged key": {good, bytes.Replace(goodKey, []byte("M"), []byte("!"), 1),
			"node.key: the private key cannot be read"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := pair("node.pem", "node.key", tt.cert, tt.key); err == nil || !strings.Contains(err.Error(), tt.says) {
				t.Errorf("%v, want %q", err, tt.says)
			}
		})
	}
}

// The node's own certificate is found among those that vouch for it, and keys in every form.
func TestPairs(t *testing.T) {
	root := newAuthority(t, "root", nil)
	middle := newAuthority(t, "middle", root)
	last := newAuthority(t, "last", middle)
	cert, key := last.Issue(t)
	ec, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	pkcs8, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	parameters := pem.EncodeToMemory(&pem.Block{Type: "EC PARAMETERS", Bytes: []byte{6, 0}})
	want := join(cert.Raw, last.Cert.Raw, middle.Cert.Raw)
	for _, chain := range [][]byte{testkit.PEM(cert, last.Cert, middle.Cert),
		testkit.PEM(middle.Cert, last.Cert, cert), testkit.PEM(last.Cert, cert, middle.Cert)} {
		for name, k := range map[string][]byte{
			"PKCS#8": testkit.KeyPEM(t, key),
			"EC": join(parameters,
				pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: ec})),
			"DER": pkcs8, "EC, DER": ec, "beside the chain": join(chain, testkit.KeyPEM(t, key)),
		} {
			c, err := pair("node.pem", "node.key", chain, k)
			if err != nil || !bytes.Equal(join(c.Certificate...), want) || !c.Leaf.Equal(cert) {
				t.Errorf("%s: %v, %d certificates", name, err, len(c.Certificate))
			}
		}
	}
}
