package console

import (
	"cmp"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/auth/certfile"
	"github.com/hessonite/kv/internal/auth/secret"
	"github.com/hessonite/kv/internal/timeflag"
)

// maxSecret is the most bytes that a token may have.
const maxSecret = 4096

// access holds the flags that say where the cluster is, and who calls. The token is no flag,
// because other users can read a command line.
type access struct {
	addrs                    []string
	dir                      string
	tokenFile, ca, cert, key string
	timeout                  time.Duration
}

// define adds the flags of a connection to f. A command may have given -dir another meaning.
func (a *access) define(f *flag.FlagSet) {
	f.Func("addr", "`ADDRESSES` of the services, with commas (KVCTL_ADDR)", func(s string) error {
		a.addrs = append(a.addrs, s)
		return nil
	})
	if f.Lookup("dir") == nil {
		// An empty name, from a variable that was not set, must not lead to the environment's cluster.
		f.Func("dir", "the `DIR` of a host on this machine; needs no token", NonEmpty(&a.dir))
	}
	f.StringVar(&a.tokenFile, "token-file", "", "`FILE` with the token (KVCTL_TOKEN_FILE)")
	f.StringVar(&a.ca, "ca", "", "`FILE` with the servers' authority (KVCTL_CA)")
	f.StringVar(&a.cert, "cert", "", "`FILE` with a client certificate (KVCTL_CERT)")
	f.StringVar(&a.key, "key", "", "`FILE` with its key (KVCTL_KEY)")
	timeflag.Var(f, &a.timeout, "timeout", 0, "stop waiting after this `TIME`, such as 90s")
}

// Addresses returns those of -addr, or else those of the environment.
func (c *Console) Addresses() []string {
	list := strings.Join(c.access.addrs, ",")
	if c.access.addrs == nil { // an empty -addr must not lead to the environment's cluster
		list = c.Getenv("KVCTL_ADDR")
	}
	return strings.Fields(strings.ReplaceAll(list, ",", " "))
}

// Dir returns the directory of -dir, or "". It takes precedence over the environment's addresses.
func (c *Console) Dir() string { return c.access.dir }

// HasAddrFlag reports whether the command line has -addr, even an empty one.
func (c *Console) HasAddrFlag() bool { return c.access.addrs != nil }

// TimeLimit returns the value of -timeout, or zero.
func (c *Console) TimeLimit() time.Duration { return c.access.timeout }

// Token returns what to send. The cluster's secret counts only if nothing else says who calls.
func (c *Console) Token(hasCert bool) (string, error) {
	content := c.Getenv("KVCTL_TOKEN")
	name := c.access.tokenFile
	if content == "" && name == "" {
		name = c.Getenv("KVCTL_TOKEN_FILE")
	}
	if content == "" && name == "" && !hasCert {
		return c.tokenOfSecret()
	}
	if name != "" {
		var err error
		content, err = readSecretFile(name)
		if e, ok := errors.AsType[*fs.PathError](err); ok {
			err = e.Err // without the name, which may be the token itself
		}
		if err != nil {
			return "", fmt.Errorf("-token-file and KVCTL_TOKEN_FILE take the name of a file, "+
				"and this one cannot be read: %w", err)
		}
	}
	if len(content) > maxSecret {
		return "", fmt.Errorf("the token must be one line of at most %d bytes", maxSecret)
	}
	token := admin.TokenIn(content)
	if err := admin.CheckTokenText(token); err != nil {
		return "", fmt.Errorf("the token: %w", err)
	}
	if token == "" && !hasCert {
		return "", Usagef("no token: KVCTL_TOKEN, or the file with the token, is blank")
	}
	return token, nil
}

// tokenOfSecret derives the token from the first secret in the list.
func (c *Console) tokenOfSecret() (string, error) {
	list, err := secret.Parse(c.Getenv(secret.Variable))
	switch {
	case err != nil:
		return "", Usagef("%s: %v", secret.Variable, err)
	case len(list.Keys) > 0:
		return list.Keys[0].Token(), nil
	case list.TakesPlain:
		return "", Usagef("no token: %s is only %s, which is no secret; set KVCTL_TOKEN, or give "+
			"-token-file or -cert", secret.Variable, secret.Plaintext)
	}
	return "", Usagef("no token: set %s or KVCTL_TOKEN, or give -token-file or -cert",
		secret.Variable)
}

// readSecretFile reads at most one byte more than maxSecret, so that the caller can tell a file
// that is too long.
func readSecretFile(name string) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxSecret+1))
	return string(b), err
}

// TLSConfig loads the authority and the client certificate that the flags or the environment name.
func (c *Console) TLSConfig() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if ca := cmp.Or(c.access.ca, c.Getenv("KVCTL_CA")); ca != "" {
		authorities, err := certfile.Authorities(ca)
		if err != nil {
			return nil, err
		}
		config.RootCAs = certfile.Pool(authorities)
	}
	cert := cmp.Or(c.access.cert, c.Getenv("KVCTL_CERT"))
	key := cmp.Or(c.access.key, c.Getenv("KVCTL_KEY"))
	if (cert == "") != (key == "") {
		return nil, Usagef("-cert and -key go together")
	}
	if cert != "" {
		pair, err := certfile.Pair(cert, key)
		if err != nil {
			return nil, fmt.Errorf("the client certificate: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}
