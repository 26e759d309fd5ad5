package certfile

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
)

// Pair reads a certificate and its private key from their files, once.
func Pair(certFile, keyFile string) (tls.Certificate, error) {
	cert, certErr := read(certFile)
	key, keyErr := read(keyFile)
	if err := errors.Join(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return pair(certFile, keyFile, cert, key)
}

// pair reads a certificate and its private key, together with the certificates that link it to its
// authority. The certificates can be in any order.
func pair(certFile, keyFile string, cert, key []byte) (tls.Certificate, error) {
	chain, err := certificates(certFile, cert)
	if err != nil {
		return tls.Certificate{}, err
	}
	private, err := privateKey(keyFile, key)
	if err != nil {
		return tls.Certificate{}, err
	}
	public, ok := private.Public().(interface{ Equal(crypto.PublicKey) bool })
	own := slices.IndexFunc(chain, func(c *x509.Certificate) bool {
		return ok && public.Equal(c.PublicKey)
	})
	if own < 0 {
		return tls.Certificate{}, fmt.Errorf("%s is not the key of a certificate in %s: "+
			"use a certificate and a key that belong together", keyFile, certFile)
	}
	c := tls.Certificate{PrivateKey: private, Leaf: chain[own]}
	for _, link := range inOrder(chain, own) {
		c.Certificate = append(c.Certificate, link.Raw)
	}
	return c, nil
}

// inOrder returns the certificates in this order: the one with the index first, then the one that
// signed it, and so on, and at the end all others.
func inOrder(all []*x509.Certificate, first int) []*x509.Certificate {
	chain, rest := []*x509.Certificate{all[first]}, slices.Delete(slices.Clone(all), first, first+1)
	for {
		last := chain[len(chain)-1]
		next := slices.IndexFunc(rest, func(c *x509.Certificate) bool {
			return bytes.Equal(last.RawIssuer, c.RawSubject)
		})
		if next < 0 {
			return append(chain, rest...)
		}
		chain = append(chain, rest[next])
		rest = slices.Delete(rest, next, next+1)
	}
}

// privateKey reads the first private key of a file.
func privateKey(name string, b []byte) (crypto.Signer, error) {
	if err := checkEncoding(name, b); err != nil {
		return nil, err
	}
	others := map[string]bool{}
	for _, part := range blocks(b) {
		switch {
		case !part.is("PRIVATE KEY"):
			others[part.kind] = true
			continue
		case part.encrypted, part.kind == "" && bytes.Contains(part.der, oidPBES2):
			return nil, fmt.Errorf("%s is encrypted, and nobody can enter its password here: "+
				"openssl pkey -in OLD -out NEW writes it without one", name)
		case part.kind == "OPENSSH PRIVATE KEY":
			return nil, fmt.Errorf("%s is a key of OpenSSH: "+
				"ssh-keygen -p -m PEM -f FILE makes a PEM file of it", name)
		case part.err != nil:
			return nil, fmt.Errorf("%s: the private key cannot be read: %w; replace it by a good copy",
				name, part.err)
		}
		key, err := parseKey(part.der)
		if err != nil && part.kind == "" {
			return nil, fmt.Errorf("%s is a binary file that holds no private key: "+
				"openssl pkcs12 -nodes -nocerts -in OLD -out NEW reads one of a PKCS#12 file", name)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: the private key cannot be read: %w; replace it by a good copy",
				name, err)
		}
		return key, nil
	}
	return nil, fmt.Errorf("%s holds no private key%s", name, instead(b, others))
}

// parseKey parses a private key in any of the usual forms: PKCS#8, PKCS#1 or SEC 1.
func parseKey(der []byte) (crypto.Signer, error) {
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		if rsa, err := x509.ParsePKCS1PrivateKey(der); err == nil {
			return rsa, nil
		}
		if ec, err := x509.ParseECPrivateKey(der); err == nil {
			return ec, nil
		}
		return nil, err
	}
	if signer, ok := key.(crypto.Signer); ok {
		return signer, nil
	}
	return nil, errors.New("it is no key for signatures")
}

func parsesAsKey(b []byte) bool {
	_, err := parseKey(b)
	return err == nil
}
