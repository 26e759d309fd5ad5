// Command s3fetch lists the moments of an archive in S3, restores one into the directory of a host,
// or downloads one as a directory that `kvctl verify` and `kvctl restore` accept.
//
//	s3fetch -endpoint https://s3.example.com backups/shop
//	s3fetch -endpoint https://s3.example.com -at latest -id a -peers … -dir data backups/shop
//	s3fetch -endpoint https://s3.example.com -at 2027-01-31T14:05:00Z backups/shop before-deploy
//
// It takes its credentials from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN, or
// from the profile AWS_PROFILE, or else from the role of the pod or the machine.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/hessonite/kv/contrib/s3archive/internal/bucket"
	"github.com/hessonite/kv/kvage"
	"github.com/hessonite/kv/kvarchive"
)

const usage = `usage: s3fetch -endpoint URL BUCKET/PREFIX                list the moments
       s3fetch -endpoint URL -at TIME BUCKET/PREFIX DIR   download one into a new directory
       s3fetch -endpoint URL -at TIME -id ID -peers LIST -dir DIR BUCKET/PREFIX
                                                          restore one into a host's directory
It needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, a profile, or a role.`

type job struct {
	endpoint, region, at, timeline, keyFile string
	id, peers, dir, cluster                 string
	dirKeyFile                              *string // nil without the flag
	yes, unencrypted                        bool
}

func main() {
	var j job
	flag.StringVar(&j.endpoint, "endpoint", "", "the `URL` of the service")
	flag.StringVar(&j.region, "region", "", "the bucket's `REGION` (default: ask the service)")
	flag.StringVar(&j.at, "at", "", "the last cut at or before `TIME`, \"5m ago\" or \"latest\"")
	flag.StringVar(&j.timeline, "timeline", "", "with -at: look only in the timeline `NAME`")
	flag.StringVar(&j.keyFile, "decrypt", "", "decrypt with the private key in `FILE`")
	flag.StringVar(&j.dir, "dir", "", "restore into the empty `DIR` of a host")
	flag.StringVar(&j.id, "id", "", "with -dir: the `ID` of this peer")
	flag.StringVar(&j.peers, "peers", "",
		"with -dir: the `LIST` of all peers, as the hosts have it")
	flag.StringVar(&j.cluster, "cluster", "",
		"with -dir: the cluster's `NAME` (default: as before)")
	flag.Func("encryption-key-file", "with -dir: encrypt it with the service's key in `FILE`",
		func(name string) error { j.dirKeyFile = &name; return nil })
	flag.BoolVar(&j.yes, "yes", false, "with -dir: accept a cut that is much older than TIME")
	flag.BoolVar(&j.unencrypted, "unencrypted", false, "with -decrypt: write the data as plain text")
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, usage)
		flag.PrintDefaults()
	}
	flag.Parse()
	args, restores := 1, j.id+j.peers+j.dir+j.cluster != "" || j.dirKeyFile != nil
	if j.at != "" && !restores {
		args = 2
	}
	if flag.NArg() != args || restores &&
		slices.Contains([]string{j.at, j.id, j.peers, j.dir}, "") {
		flag.Usage()
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := j.run(ctx, flag.Arg(0), flag.Arg(1))
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "s3fetch:", err)
		os.Exit(1)
	}
}

func (j job) run(ctx context.Context, archive, dir string) error {
	store, err := bucket.Open(archive, "-endpoint", j.endpoint, j.region)
	if err != nil {
		return err
	}
	if j.at != "" {
		return j.fetch(ctx, store, dir)
	}
	all, err := kvarchive.Moments(ctx, store)
	if err == nil && len(all) == 0 {
		err = fmt.Errorf("%s has no cut", archive)
	}
	for _, m := range all {
		fmt.Println(m.Time.Format(time.RFC3339Nano), m.Timeline)
	}
	return err
}

func (j job) fetch(ctx context.Context, store kvarchive.Store, dir string) error {
	if j.keyFile != "" && j.dirKeyFile == nil && !j.unencrypted {
		return errors.New("the data would lie on the disk as plain text; give -unencrypted to " +
			"accept that, or with -dir the service's -encryption-key-file")
	}
	at, err := kvarchive.ParseTime(j.at)
	if err != nil {
		return fmt.Errorf("-at: %w", err)
	}
	m, err := kvarchive.Find(ctx, store, at, j.timeline)
	if errors.Is(err, kvarchive.ErrAmbiguous) {
		return fmt.Errorf("%w; give -timeline", err)
	}
	if err == nil && j.keyFile != "" {
		m, err = withKey(m, j.keyFile)
	}
	if err == nil && j.dir != "" {
		return j.restore(ctx, store, m, at)
	}
	if err == nil {
		err = kvarchive.Fetch(ctx, store, m, dir)
	}
	if err == nil {
		fmt.Printf("%s has the cut of %s, in timeline %s.\n",
			dir, m.Time.Format(time.RFC3339Nano), m.Timeline)
	}
	return err
}

func withKey(m kvarchive.Moment, path string) (kvarchive.Moment, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return m, err
	}
	c, err := kvage.New(kvage.Keys{Private: string(text)})
	return m.WithCipher(c), err
}
