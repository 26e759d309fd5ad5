package certfile

import (
	"crypto/x509"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// An authority whose signatures Go cannot check keeps nobody from using the others of a bundle.
func TestUnknownSignatures(t *testing.T) {
	one := newAuthority(t, "one", nil)
	for name, other := range map[string]string{"Ed448": ed448Authority, "DSA": dsaAuthority} {
		found, err := certificates("ca.pem", join(testkit.PEM(one.Cert), []byte(other)))
		if err != nil || len(found) != 2 {
			t.Errorf("%s: %d certificates, %v", name, len(found), err)
		}
	}
}

// Two authorities may bear the same name and key ID, as the old and the new one of programs that
// choose the ID themselves: a certificate that one of them has signed is not damaged.
func TestAuthoritiesOfOneName(t *testing.T) {
	before, now := newAuthority(t, "root", nil), newAuthority(t, "root", nil)
	cert, _ := now.Issue(t)
	for _, all := range [][]*x509.Certificate{
		{before.Cert, now.Cert}, {cert, before.Cert, now.Cert},
	} {
		if found, err := certificates("ca.pem", testkit.PEM(all...)); err != nil ||
			len(found) != len(all) {
			t.Errorf("%d certificates, %v", len(found), err)
		}
	}
}

// By openssl req -x509 -newkey ed448 -nodes -days 36500 -subj /CN=new.
const ed448Authority = `-----BEGIN CERTIFICATE-----
MIIBfTCB/qADAgECAhRLZE3WuaV1BgrErAPqokSnuRt6pjAFBgMrZXEwDjEMMAoG
A1UEAwwDbmV3MCAXDTI2MTIxOTE3NDc0N1oYDzIxMjYxMTI1MTc0NzQ3WjAOMQww
CgYDVQQDDANuZXcwQzAFBgMrZXEDOgAYAN6ED8xlCB9d5TZybtK5lvfpqbCOXDJB
7cAnd+MF3war8MjNCjS72AClX+iLm0v/zOTp5KKzhACjUzBRMB0GA1UdDgQWBBSY
Ep6VMJ8fdMN40UP5Rimelo7wHzAfBgNVHSMEGDAWgBSYEp6VMJ8fdMN40UP5Rime
lo7wHzAPBgNVHRMBAf8EBTADAQH/MAUGAytlcQNzAIuCIngFLfQGY1TSZIWEar2g
441Odb66Kf8kElqfYL/M3GZkGJxMcusPexDXm7/d0WpFa9/XaXJxgG2AjZxJDSU3
OiES9AaZlbdWpgC7R8/K8S1lmfTQM4NGz4vhoTFtJl2xrM3KyDIKkLPKM+1Jv4YW
AA==
-----END CERTIFICATE-----
`

// By openssl req -x509 -key dsa.key -sha256 -days 36500 -subj /CN=old.
const dsaAuthority = `-----BEGIN CERTIFICATE-----
MIICvDCCAnqgAwIBAgIUHRW7FALSdLCCpzwO4IozC49tEgUwCwYJYIZIAWUDBAMC
MA4xDDAKBgNVBAMMA29sZDAgFw0yNjEyMTkxNzUyNDVaGA8yMTI2MTEyNTE3NTI0
NVowDjEMMAoGA1UEAwwDb2xkMIIBtzCCASwGByqGSM44BAEwggEfAoGBAMZs4Zx1
ANPvU/DbzEarUj0x25CRO3gWfp1dK7aFSJzV3/Boj8276dd//ukr4ZAIGTaH7hRK
Zm0nS/F7vTSipHQ7DTcgOB0KEqHLVdzir2ebIYPkj6rDGNj/DjJ8sGL4UuL3z7i/
XWECJerSRxhtg/CLiHRKDMw+uO6RUQNP2Vr3AhUAqTrPNTt3QInPRg02xX32rSIE
8vMCgYEAwxUq3Wt+TAXVLVtoPJi8WIFhyfuaTSRw9qt8GUnf9T6ldYmEkeL0fhvI
x7B2VNEQscpjK5sS1RKZJKWG22jJI2lIg5oQbiVWVWgIEoqY+dWRkw+vN4wMgEsQ
IjpFPD5O2+YJyqe//wKd3ISaFAkex+QqdA0s13pDbwvu/T3aC6UDgYQAAoGAUuN+
2vaOLge8PQpGLKIfTpHOCQGexZqBC88Y1qF3u8d2cq64V/Qd6h7I5jbwKnocjTf4
kOPsoPJC39rSwditfNDrbtdOn0wqjPF5wbrYhpAt7AUj+8Cn3Pdyiakgb5cVWtl7
rJ+vLthPswZmUymdli1UDIFGpYvYAuY8S3HxGcKjUzBRMB0GA1UdDgQWBBQFZpU0
9GV5otIbtOknqcDt0Fl5xzAfBgNVHSMEGDAWgBQFZpU09GV5otIbtOknqcDt0Fl5
xzAPBgNVHRMBAf8EBTADAQH/MAsGCWCGSAFlAwQDAgMvADAsAhRUWBV7Te1xIa+j
TkYmRFlD30SDngIUZFkbmj5iyV/R8IB1J9jYw9GNNXs=
-----END CERTIFICATE-----
`
