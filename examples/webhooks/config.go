package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/hessonite/kv/kvage"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
)

// config is what the flags say.
type config struct {
	host      kvhost.Options
	http, ops string
	password  string          // of the operators
	archive   kvarchive.Store // nil: there is none
	cuts      kvarchive.Options
}

// configure reads the flags, and the files that they name. Secrets come from files, because other
// users can read a command line.
func configure(f *flag.FlagSet, args []string) (c config, _ error) {
	o := kvhost.Options{Log: slog.Default()}
	cluster := f.String("cluster", "webhooks", "the name of the cluster of -peers")
	id := f.String("id", "n1", "this host, by its ID in -peers")
	dir := f.String("dir", "data", "directory in which each host keeps a folder")
	peers := f.String("peers", "", "all hosts: n1=HOST:PORT,n2=HOST:PORT,… (default: run alone)")
	f.StringVar(&c.http, "http", "127.0.0.1:8001", "address for clients")
	f.StringVar(&c.ops, "ops", "", "address for operators: status, jobs, metrics, probes and kvctl")
	f.Func("password-file", "`file` with the password of the operators' pages",
		fromFile(func(b []byte) error {
			text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), b)
			c.password = string(bytes.TrimSpace(text))
			return err
		}))
	f.Func("key-file", "`file` with 32 random bytes, which encrypt -dir",
		fromFile(func(b []byte) error { o.Node.EncryptionKey = b; return nil }))
	f.Func("old-key-file", "`file` with the key that -dir has had until now",
		fromFile(func(b []byte) error { o.Node.OldEncryptionKeys = [][]byte{b}; return nil }))
	f.Func("archive", "`directory` for a continuous backup, shared by all hosts",
		func(path string) error {
			c.archive = kvarchive.Dir(path)
			if path == "" {
				return errors.New("it is empty") // a variable of a script was not set
			}
			return nil
		})
	f.Func("archive-key-file", "`file` with the public key that encrypts -archive",
		fromFile(func(b []byte) (err error) {
			c.cuts.Cipher, err = kvage.New(kvage.Keys{Public: string(b)})
			return err
		}))
	if err := f.Parse(args); err != nil {
		return c, err
	}
	if o.Dir = filepath.Join(*dir, *id); *peers != "" {
		o.Cluster, o.ID, o.Peers = *cluster, *id, strings.Split(*peers, ",")
	}
	if host, _, _ := net.SplitHostPort(c.ops); host != "" && !net.ParseIP(host).IsUnspecified() {
		o.Node.StatusURL = "http://" + c.ops + "/status/"
	}
	c.host = o
	return c, c.check()
}

func (c config) check() error {
	switch {
	case (c.ops == "") != (c.password == ""):
		return errors.New("-ops and -password-file go together, and the password must not be empty")
	case c.archive == nil && c.cuts.Cipher != nil:
		return errors.New("-archive-key-file needs -archive")
	case c.archive != nil && c.cuts.Cipher == nil && c.host.Node.EncryptionKey != nil:
		return errors.New("give -archive-key-file, or the archive shows what -key-file hides")
	}
	return nil
}

// fromFile returns the function of a flag that names a small file.
func fromFile(use func([]byte) error) func(string) error {
	const most = 4096
	return func(name string) error {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		defer f.Close()
		b, err := io.ReadAll(io.LimitReader(f, most+1))
		if err != nil {
			return err
		} else if len(b) > most {
			return fmt.Errorf("it has more than %d bytes", most)
		}
		return use(b)
	}
}
