package certfile

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
)

// Authorities reads all certificates in a file. It fails if one of them cannot be read.
func Authorities(name string) ([]*x509.Certificate, error) {
	b, err := read(name)
	if err != nil {
		return nil, err
	}
	return certificates(name, b)
}

// Pool returns a pool of the certificates.
func Pool(certs []*x509.Certificate) *x509.CertPool {
	p := x509.NewCertPool()
	for _, c := range certs {
		p.AddCert(c)
	}
	return p
}

// certificates returns all certificates in b. Errors use name as the name of the file.
func certificates(name string, b []byte) ([]*x509.Certificate, error) {
	if err := checkEncoding(name, b); err != nil {
		return nil, err
	}
	var all []*x509.Certificate
	others := map[string]bool{}
	n := 0
	for _, part := range blocks(b) {
		if !part.is("CERTIFICATE") && (part.err == nil || part.is("KEY")) {
			others[part.kind] = true
			continue
		}
		n++
		found, err := parse(&part)
		if err != nil && part.kind == "" && part.err == nil {
			return nil, fmt.Errorf("%s %s", name, container(b, err))
		}
		if err != nil {
			return nil, fmt.Errorf("%s: certificate %d cannot be read: %w; "+
				"replace it by a good copy, or remove it", name, n, err)
		}
		all = append(all, found...)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s holds no certificate%s", name, instead(b, others))
	}
	if n, err := forged(all); err != nil {
		return nil, fmt.Errorf("%s: certificate %d is damaged: %w; replace it by a good copy",
			name, n, err)
	}
	return all, nil
}

func parse(part *block) ([]*x509.Certificate, error) {
	switch {
	case part.err != nil:
		return nil, part.err
	case part.kind == "TRUSTED CERTIFICATE":
		return nil, errors.New("only openssl reads a TRUSTED CERTIFICATE: " +
			"convert it with openssl x509 -in OLD -out NEW")
	}
	return x509.ParseCertificates(part.der)
}

// forged looks for a certificate whose signature does not fit the authority that it names, if that
// is in the same file. Then somebody has changed the certificate, or the disk has. forged returns
// the certificate's number, which starts at 1.
func forged(all []*x509.Certificate) (n int, err error) {
	for i, c := range all {
		for _, by := range all {
			if !signedBy(c, by) {
				continue
			}
			if err = checkSignature(c, by); err == nil { // two authorities can have the same names
				break
			}
		}
		if err != nil {
			return i + 1, err
		}
	}
	return 0, nil
}

// checkSignature returns an error if the signature of c does not fit. If Go does not know the
// algorithm, or no longer trusts it, nobody can tell, and checkSignature returns nil. Such a
// certificate is of no use here, but does no harm.
func checkSignature(c, by *x509.Certificate) error {
	err := by.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature)
	old := x509.InsecureAlgorithmError(0)
	unknown := c.SignatureAlgorithm == x509.UnknownSignatureAlgorithm
	if err == nil || errors.As(err, &old) || unknown || by.PublicKeyAlgorithm == x509.DSA {
		return nil
	}
	return fmt.Errorf("the signature of %q does not fit", by.Subject)
}

// signedBy reports whether c claims that exactly this key has signed it. Names alone are not
// enough, because an authority may have had several keys.
func signedBy(c, by *x509.Certificate) bool {
	named := bytes.Equal(c.RawIssuer, by.RawSubject)
	if len(c.AuthorityKeyId) == 0 {
		return named && c == by
	}
	return bytes.Equal(c.AuthorityKeyId, by.SubjectKeyId) && (named || c == by)
}

// container says what a binary file is if it holds no certificates, and what to do about it.
func container(b []byte, err error) string {
	switch {
	case bytes.Contains(b[:min(len(b), 64)], oidPKCS7Signed):
		return "is a PKCS#7 file: openssl pkcs7 -inform DER -print_certs -in OLD -out NEW makes a PEM file of it"
	case bytes.Contains(b[:min(len(b), 64)], oidPKCS7Data):
		return "is a PKCS#12 file: openssl pkcs12 -nodes -in OLD -out NEW makes a PEM file of it"
	case parsesAsKey(b):
		return "holds a private key where certificates belong"
	}
	return fmt.Sprintf("is a binary file that holds no certificate (%v)", err)
}

var (
	oidPKCS7Data   = []byte{0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x07, 0x01}
	oidPKCS7Signed = []byte{0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x07, 0x02}
	oidPBES2       = []byte{0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x05, 0x0d}
)

// instead says what a file holds instead of what was expected.
func instead(b []byte, kinds map[string]bool) string {
	switch {
	case len(b) == 0:
		return ": it is empty"
	case kinds["PKCS7"]:
		return ", only PKCS7: openssl pkcs7 -print_certs -in OLD -out NEW writes its certificates"
	case len(kinds) == 0:
		return `: there is no line "-----BEGIN …-----" in it`
	}
	var names []string
	for k := range kinds {
		names = append(names, k)
	}
	return ", only " + strings.Join(names, " and ")
}
