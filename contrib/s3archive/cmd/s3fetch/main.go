// Command s3fetch lists the moments of an archive in S3, restores one into the directory of a host,
// or downloads one as a directory that `kvctl verify` and `kvctl restore` accept.
//
//	s3fetch -endpoint https://s3.example.com backups/shop
//	s3fetch -endpoint https://s3.example.com -at latest -id a -peers … -dir data backups/shop
//	s3fetch -endpoint https://s3.example.com -at 2027-01-31T14:05:00Z backups/shop before-deploy
//
// It takes its credentials from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN, and
// from nowhere else.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/hessonite/kv/contrib/s3archive"
	"github.com/hessonite/kv/kvage"
	"github.com/hessonite/kv/kvarchive"
)

const usage = `usage: s3fetch -endpoint URL BUCKET/PREFIX                list the moments
       s3fetch -endpoint URL -at TIME BUCKET/PREFIX DIR   download one into a new directory
       s3fetch -endpoint URL -at TIME -id ID -peers LIST -dir DIR BUCKET/PREFIX
                                                          restore one into a host's directory
It needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.`

type job struct {
	endpoint, region, at, timeline, keyFile string
	id, peers, dir, cluster                 string
	yes                                     bool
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
	flag.BoolVar(&j.yes, "yes", false, "with -dir: accept a cut that is much older than TIME")
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, usage)
		flag.PrintDefaults()
	}
	flag.Parse()
	args, restores := 1, j.id+j.peers+j.dir+j.cluster != ""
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
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, "s3fetch:", err)
		os.Exit(1)
	}
}

func (j job) run(ctx context.Context, archive, dir string) error {
	store, err := j.open(archive)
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

func (j job) open(archive string) (kvarchive.Store, error) {
	u, err := url.Parse(j.endpoint)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || strings.Trim(u.Path, "/") != "" {
		return nil, errors.New("-endpoint needs a URL without a path: https://s3.example.com")
	}
	id, secret := os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY")
	if id == "" || secret == "" {
		return nil, errors.New("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	client, err := minio.New(u.Host, &minio.Options{Secure: u.Scheme == "https", Region: j.region,
		Creds: credentials.NewStaticV4(id, secret, os.Getenv("AWS_SESSION_TOKEN"))})
	if err != nil {
		return nil, err
	}
	bucket, prefix, _ := strings.Cut(strings.TrimPrefix(archive, "s3://"), "/")
	return s3archive.New(client, s3archive.Options{Bucket: bucket, Prefix: prefix})
}

func (j job) fetch(ctx context.Context, store kvarchive.Store, dir string) error {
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
