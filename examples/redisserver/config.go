package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"time"
	"unicode"

	"github.com/hashicorp/go-hclog"
	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/timeflag"
)

// config is what the flags say.
type config struct {
	id, listen, peer, http string
	announce, announcePeer string // what clients and nodes are told; "": what is listened on
	dir                    string
	cluster                string
	bootstrap, voter       bool
	join                   []string
	autoFailover           bool
	minInSync, maxClients  int
	syncRate, maxMemory    int64
	syncTimeout            time.Duration
	staleReads             time.Duration
	timeout                time.Duration
	lease, heartbeat       time.Duration
	linkTimeout            time.Duration
	lagTimeout             time.Duration
	sync                   kv.SyncPolicy
	token, tokenFile       string
	password               string
	tlsCert, tlsKey, tlsCA string
	logLevel               string
}

// clustered reports whether the node is one of a cluster; otherwise it stands alone and owns all
// slots.
func (c *config) clustered() bool { return c.bootstrap || len(c.join) > 0 }

func parseFlags(args []string, errs io.Writer) (config, error) {
	var c config
	var join string
	f := flag.NewFlagSet("redisserver", flag.ContinueOnError)
	f.SetOutput(errs)
	c.nodeFlags(f, &join)
	c.clientFlags(f)
	c.timeFlags(f)
	if err := f.Parse(args); err != nil {
		return c, err
	}
	if f.NArg() > 0 {
		return c, fmt.Errorf("unexpected argument %q", f.Arg(0))
	}
	for _, a := range strings.Split(join, ",") {
		if a = strings.TrimSpace(a); a != "" {
			c.join = append(c.join, a)
		}
	}
	if err := errors.Join(emptyFlags(f)...); err != nil {
		return c, err
	}
	if p := os.Getenv("REDISSERVER_PASSWORD"); p != "" && c.password == "" {
		c.password = p
	}
	err := errors.Join(c.validate(), c.readToken())
	return c, err
}

func (c *config) nodeFlags(f *flag.FlagSet, join *string) {
	f.StringVar(&c.id, "id", "",
		"name of the node, which stays with its directory; required in a cluster")
	f.StringVar(&c.announcePeer, "announce-peer", "",
		"address that other nodes are told (default: the one that is listened on)")
	f.StringVar(&c.peer, "peer", "",
		"address for other nodes (default: the clients' port and 10000 more)")
	f.StringVar(&c.dir, "dir", "", "directory of the data (default: in memory)")
	f.StringVar(&c.cluster, "cluster", "redisserver",
		"name of the cluster; nodes of others are refused")
	f.BoolVar(&c.bootstrap, "bootstrap", false,
		"create a cluster, with this node as its first voter, unless it or one of -join knows of "+
			"one")
	f.StringVar(join, "join", "",
		"addresses for nodes (-peer) of a cluster to join, one of which is up, with commas "+
			"between")
	f.BoolVar(&c.voter, "voter", false,
		"take part in the decisions of the cluster; three or five nodes should")
	f.BoolVar(&c.autoFailover, "auto-failover", false,
		"replace a primary that is gone; the same on all voters. Without it an operator does: "+
			"CLUSTER FAILOVER")
	f.IntVar(&c.minInSync, "min-in-sync", 0,
		"members, the primary included, without which writes are refused")
	f.Int64Var(&c.syncRate, "sync-rate", 0,
		"bytes a second that this node sends to replicas in a sync; 0: no limit")
	f.Int64Var(&c.maxMemory, "maxmemory", 0,
		"bytes of entries above which writes are refused; 0: no limit")
	f.StringVar(&c.logLevel, "log", "warn",
		"least level of what is logged to the standard error: trace, debug, info, warn, error, "+
			"off")
}

func (c *config) clientFlags(f *flag.FlagSet) {
	f.StringVar(&c.listen, "listen", "127.0.0.1:7001", "address for clients")
	f.StringVar(&c.announce, "announce", "",
		"address that clients are told (default: the one that is listened on)")
	f.StringVar(&c.http, "http", "",
		"address of the status page, health checks and metrics (default: none)")
	f.IntVar(&c.maxClients, "maxclients", 10000, "clients at a time; others are turned away")
	f.StringVar(&c.password, "requirepass", "",
		"password that clients must give by AUTH; better by the environment: "+
			"REDISSERVER_PASSWORD")
	f.StringVar(&c.tlsCert, "tls-cert", "",
		"certificate, PEM; with it clients, nodes and the status page speak TLS only")
	f.StringVar(&c.tlsKey, "tls-key", "", "private key of the certificate, PEM")
	f.StringVar(&c.tlsCA, "tls-ca", "", "authorities that sign the certificates of nodes, PEM")
	f.StringVar(&c.tokenFile, "admin-token-file", "",
		"file with the token that kvctl must give at -http; or set REDISSERVER_ADMIN_TOKEN")
}

func (c *config) timeFlags(f *flag.FlagSet) {
	timeflag.Var(f, &c.syncTimeout, "sync-patience", 0,
		"`time` that a first sync may be without progress before it is given up (default 30s)")
	timeflag.Var(f, &c.staleReads, "stale-reads", 10*time.Second,
		"greatest `age` of what a replica answers after READONLY")
	timeflag.Var(f, &c.timeout, "timeout", 10*time.Second,
		"`time` that a command may wait, for instance for replicas, before it fails")
	timeflag.Var(f, &c.lease, "lease", cluster.DefaultLease,
		"`time` of a primary's lease, the same on all servers; a failover takes up to 1.5 times that")
	timeflag.Var(f, &c.linkTimeout, "link-timeout", 0,
		"`time` of silence that ends a replica's link; the same on all servers (default 3s)")
	timeflag.Var(f, &c.lagTimeout, "lag-timeout", 0,
		"`time` that a replica may hold writers up before it is out of sync (default 5s)")
	timeflag.Var(f, &c.heartbeat, "voter-heartbeat", consensus.ForLAN().Heartbeat,
		"`time` of silence of their leader after which the voters elect another")
	f.Var((*syncFlag)(&c.sync), "sync",
		"`when` -dir is flushed to the disk: always (the default), never, or a time such as 1s")
}

type syncFlag kv.SyncPolicy

func (p *syncFlag) String() string { return kv.SyncPolicy(*p).String() }

func (p *syncFlag) Set(text string) error {
	switch d, err := time.ParseDuration(text); {
	case text == "never":
		*p = syncFlag(kv.SyncNever)
	case text == "always":
		*p = syncFlag(kv.SyncAlways)
	case err == nil && d > 0:
		*p = syncFlag(kv.SyncEvery(d))
	default:
		return errors.New("choose never, always, or a time above zero such as 1s")
	}
	return nil
}

// readToken finds the token for kvctl. No flag takes the token itself, because ps would show it.
func (c *config) readToken() error {
	c.token = strings.TrimSpace(os.Getenv("REDISSERVER_ADMIN_TOKEN"))
	if c.tokenFile == "" {
		return nil
	}
	b, err := os.ReadFile(c.tokenFile)
	switch c.token = strings.TrimSpace(string(b)); {
	case c.http == "":
		return errors.New("-admin-token-file needs -http: kvctl connects there")
	case err != nil:
		return fmt.Errorf("-admin-token-file: %w", err)
	case c.token == "":
		return fmt.Errorf("-admin-token-file: %q is empty", c.tokenFile)
	}
	return nil
}

// emptyFlags are faults of flags that were given, with nothing in them: a variable that is not set,
// most likely. Without them the server would do something else, such as to keep its data in memory.
func emptyFlags(f *flag.FlagSet) (errs []error) {
	f.Visit(func(g *flag.Flag) {
		if strings.Trim(g.Value.String(), ", \t\r\n") == "" {
			errs = append(errs,
				fmt.Errorf("-%s is empty: give it a value, or leave it out", g.Name))
		}
	})
	return errs
}

var validID = regexp.MustCompile(`^[A-Za-z0-9._-]{1,64}$`)

// validate reports all that is wrong, and fills in what was left out.
func (c *config) validate() error {
	var errs []error
	fault := func(f string, args ...any) { errs = append(errs, fmt.Errorf(f, args...)) }
	if c.clustered() && !validID.MatchString(c.id) {
		fault("-id: %q; a node of a cluster needs a name that stays, of letters, digits "+
			"and . _ - (at most 64)", c.id)
	}
	if !c.clustered() && (c.voter || c.autoFailover || c.peer != "" || c.announce != "" ||
		c.announcePeer != "" || c.minInSync > 1) {
		fault("-voter, -auto-failover, -peer, -announce, -announce-peer and " +
			"-min-in-sync need a cluster: give -bootstrap or -join")
	}
	if strings.TrimSpace(c.cluster) != c.cluster ||
		strings.ContainsFunc(c.cluster, unicode.IsControl) {
		fault("-cluster: %q has blanks at its ends, or control characters: write the "+
			"name without them", c.cluster)
	}
	if c.syncRate < 0 || c.maxMemory < 0 || c.syncTimeout < 0 || c.minInSync < 0 ||
		c.maxClients < 1 {
		fault("-sync-rate, -maxmemory, -sync-patience and -min-in-sync cannot be " +
			"negative, and -maxclients must be above zero")
	}
	c.voter = c.voter || c.bootstrap
	errs = append(errs, c.checkAddresses()...)
	if len(c.tlsCert)*len(c.tlsKey)*len(c.tlsCA) == 0 && c.tlsCert+c.tlsKey+c.tlsCA != "" {
		fault("-tls-cert, -tls-key and -tls-ca go together")
	}
	if hclog.LevelFromString(c.logLevel) == hclog.NoLevel {
		fault("-log: %q is no level", c.logLevel)
	}
	c.checkTimes(fault)
	return errors.Join(errs...)
}

func (c *config) checkTimes(fault func(string, ...any)) {
	if c.lease < cluster.MinLease || c.lease > cluster.MaxLease {
		fault("-lease: choose %v to %v", cluster.MinLease, cluster.MaxLease)
	}
	if c.heartbeat < 10*time.Millisecond {
		fault("-voter-heartbeat: choose 10ms or more")
	}
	if c.linkTimeout < 0 || c.lagTimeout < 0 {
		fault("-link-timeout and -lag-timeout cannot be negative")
	}
	if c.sync != 0 && c.sync != kv.SyncNever && c.dir == "" {
		fault("-sync needs -dir")
	}
	if c.timeout <= 0 || c.staleReads <= 0 {
		fault("-timeout and -stale-reads must be above zero")
	}
}

// checkAddresses removes blanks at the ends of addresses, and reports what is wrong with them.
func (c *config) checkAddresses() (errs []error) {
	for _, a := range []struct {
		flag  string
		value *string
		check func(string) error
	}{
		{"listen", &c.listen, checkAddress}, {"peer", &c.peer, checkAddress},
		{"http", &c.http, checkAddress},
		{"announce", &c.announce, checkAnnounced},
		{"announce-peer", &c.announcePeer, checkAnnounced},
	} {
		if *a.value = strings.TrimSpace(*a.value); *a.value == "" {
			continue
		}
		if err := a.check(*a.value); err != nil {
			errs = append(errs, fmt.Errorf("-%s: %w", a.flag, err))
		}
	}
	for _, a := range c.join {
		err := checkAddress(a)
		if err == nil && port(a) == "0" {
			err = fmt.Errorf("%q: nobody listens on port 0: give the one of -peer there", a)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("-join: %w", err))
		}
	}
	if c.clustered() && c.announce == "" && unspecified(c.listen) {
		errs = append(errs,
			fmt.Errorf("-announce is missing: clients cannot be sent to %s", c.listen))
	}
	if at := cmp.Or(c.peer, c.listen); c.clustered() && c.announcePeer == "" && unspecified(at) {
		errs = append(errs,
			fmt.Errorf("-announce-peer is missing: nodes cannot be sent to %s", at))
	}
	return errs
}
