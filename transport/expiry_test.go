package transport_test

import (
	"crypto/x509"
	"time"
)

func lasting(d time.Duration) func(*x509.Certificate) {
	return func(c *x509.Certificate) {
		c.NotBefore, c.NotAfter = time.Now().Add(-30*time.Minute), time.Now().Add(d)
	}
}
