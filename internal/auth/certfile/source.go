package certfile

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// lookEvery is the shortest time between two looks at the files while somebody asks for the
	// configuration.
	lookEvery = time.Second
	// watchEvery is how often Watch looks at the files while nobody asks. So a certificate that
	// cannot be used is noticed before the next connection needs it.
	watchEvery = 10 * time.Second
)

// Options configures a Source.
type Options struct {
	// Cert, Key and CA are the names of the files.
	Cert, Key, CA string
	// Mutual: the peers trust the same authorities, and require a certificate that is valid for
	// servers and for clients. Otherwise the certificate is only shown to clients, and the
	// authorities are for clients that show one.
	Mutual bool
	// Fits returns an error if a certificate is not meant for this end at all. It may be nil.
	Fits func(*x509.Certificate) error
	// Config makes a configuration. Nobody changes it afterwards.
	Config func(own tls.Certificate, authorities *x509.CertPool) *tls.Config
	// Changed is called each time that changed files were read. The error is nil if their content
	// is now in use. Changed may be nil.
	Changed func(error)
	Log     hclog.Logger
}

// Source holds the content that the files had when they could last be used.
type Source struct {
	o       Options
	current atomic.Pointer[contents]
	reading atomic.Bool // held by the goroutine that looks at the files; protects what follows
	looked  time.Time
	failed  failure
}

type contents struct {
	raw         [3][]byte
	own         tls.Certificate
	authorities []*x509.Certificate
	trusted     *x509.CertPool
	config      *tls.Config
}

// failure is the last error, and how many times in a row it has occurred. It is logged only the
// second time: while files are being replaced, they do not match for a moment.
type failure struct {
	text string
	seen int
}

// Open reads the files for the first time. All of them must exist and be usable.
func Open(o Options) (*Source, error) {
	s := &Source{o: o, looked: time.Now()}
	c, err := s.read()
	if err != nil {
		return nil, err
	}
	if time.Now().After(c.own.Leaf.NotAfter) {
		return nil, fmt.Errorf("%s: %w", o.Cert, outOfTime(c.own.Leaf, time.Now()))
	}
	s.take(c, "read the TLS files")
	return s, nil
}

// Config returns the current configuration.
func (s *Source) Config() *tls.Config {
	s.look()
	return s.current.Load().config
}

// Watch looks at the files now and then until ctx ends.
func (s *Source) Watch(ctx context.Context) {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			s.look()
		}
	}
}

// look reads changed files, unless another goroutine is doing so or has just done so.
func (s *Source) look() {
	if !s.reading.CompareAndSwap(false, true) {
		return
	}
	defer s.reading.Store(false)
	now := time.Now()
	if now.Sub(s.looked) < lookEvery {
		return
	}
	s.looked = now
	c, err := s.read()
	if c == nil && err == nil {
		s.failed = failure{}
		return
	}
	if err == nil {
		err = s.worse(c, now)
	}
	if err != nil {
		s.report(err)
	} else {
		s.failed = failure{}
		s.take(c, "now using changed TLS files")
	}
	if s.o.Changed != nil {
		s.o.Changed(err)
	}
}

// read returns what the files hold, or nil if that is in use already.
func (s *Source) read() (*contents, error) {
	c, last := &contents{}, s.current.Load()
	same := last != nil
	for i, name := range []string{s.o.Cert, s.o.Key, s.o.CA} {
		var err error
		if c.raw[i], err = read(name); err != nil {
			return nil, err
		}
		same = same && bytes.Equal(c.raw[i], last.raw[i])
	}
	if same {
		return nil, nil
	}
	var errs [2]error
	c.own, errs[0] = pair(s.o.Cert, s.o.Key, c.raw[0], c.raw[1])
	c.authorities, errs[1] = certificates(s.o.CA, c.raw[2])
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	if s.o.Fits != nil {
		if err := s.o.Fits(c.own.Leaf); err != nil {
			return nil, fmt.Errorf("%s: %w", s.o.Cert, err)
		}
	}
	c.trusted = Pool(c.authorities)
	c.config = s.o.Config(c.own, c.trusted)
	return c, nil
}

// worse returns an error if new content must not be used, because peers would refuse the new
// certificate and accept the one in use. If the certificate is still the same, the new content is
// always used: an authority that was removed must no longer be trusted.
func (s *Source) worse(c *contents, now time.Time) error {
	last := s.current.Load()
	if c.own.Leaf.Equal(last.own.Leaf) && len(c.own.Certificate) >= len(last.own.Certificate) {
		return nil
	}
	err := refused(&c.own, c.trusted, s.usages(), now)
	if err == nil || refused(&last.own, last.trusted, s.usages(), now) != nil {
		return nil
	}
	return fmt.Errorf("peers would refuse the certificate in %s: %w", s.o.Cert, err)
}

func (s *Source) usages() []x509.ExtKeyUsage {
	if s.o.Mutual {
		return []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	}
	return []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
}

func (s *Source) take(c *contents, what string) {
	s.current.Store(c)
	s.o.Log.Info(what, "cert", s.o.Cert, "expires", c.own.Leaf.NotAfter,
		"ca", s.o.CA, "authorities", len(c.authorities))
	if err := refused(&c.own, c.trusted, s.usages(), time.Now()); s.o.Mutual && err != nil {
		s.o.Log.Warn("peers that trust the same authorities refuse this certificate",
			"cert", s.o.Cert, "ca", s.o.CA, "error", err)
	}
}

func (s *Source) report(err error) {
	if text := err.Error(); text != s.failed.text {
		s.failed = failure{text: text}
	}
	s.failed.seen++
	if s.failed.seen == 2 {
		s.o.Log.Error("cannot use changed TLS files: the previous ones stay in force", "error", err)
	}
}
