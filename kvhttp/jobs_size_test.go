//go:build heavy

package kvhttp_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

// failAll lets the jobs that are due fail once, and pauses the queue.
func (p postOffice) failAll(jobs int) {
	p.Helper()
	p.work()
	p.await(func(s kvqueue.Stats) bool { return s.Failing == jobs })
	p.pause()
}

func (p postOffice) await(ok func(kvqueue.Stats) bool) {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.Context(), 10*time.Minute)
	defer cancel()
	for ; ; time.Sleep(time.Second) {
		s, err := p.q.Stats(ctx, p.n)
		if err != nil {
			p.Fatalf("got %v and %+v", err, s)
		} else if ok(s) {
			return
		}
	}
}

func TestABulkCancelOutlastsAFailover(t *testing.T) {
	testkit.Slow(t)
	for _, pageDies := range []bool{false, true} {
		t.Run(fmt.Sprint("pageDies=", pageDies), func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) { cancelInAFailover(t, pageDies) })
		})
	}
}

func cancelInAFailover(t *testing.T, pageDies bool) {
	size := testkit.BySize(600, 5000, 5000)
	c := kvtest.NewHosts(t, 3,
		kvtest.WithHostOptions(func(_ int, o *kvhost.Options) { o.Spread = true }))
	c.Settle()
	if groups := len(c.Node(0).View().Groups); groups < 2 {
		t.Fatalf("got %d groups", groups)
	}
	primary := c.Primary([]byte("{acme#}"))
	survivor := (primary + 1) % 3
	p := newPostOffice(t, c.Node(survivor), time.Hour)
	p.add(size, failing("503"), kvqueue.Lane("acme"))
	for _, lane := range []string{"acme-eu", "globex", "initech"} {
		p.add(10, failing("503"), kvqueue.Lane(lane))
	}
	p.add(10, failing("503"))
	p.add(7, mail{}, kvqueue.Lane("acme"), kvqueue.Delay(24*time.Hour))
	p.failAll(size + 40)

	v := visit(t, p.n)
	if pageDies {
		v = visit(t, c.Node(primary))
	}
	jobs := fmt.Sprint(size)
	if size >= 1000 {
		jobs = fmt.Sprintf("%d,%03d", size/1000, size%1000)
	}
	press := v.open(mails + "&lane=acme").click("Cancel").request(
		"Cancel " + jobs + " failing jobs of acme")
	body, _ := io.ReadAll(press.Body)
	send := func(v *visitor) {
		r := press.Clone(t.Context())
		r.Body = io.NopCloser(bytes.NewReader(body))
		v.send(r)
	}
	for i := range 9 {
		if i/3 != i%3 {
			c.SlowLink(i/3, i%3, 10*time.Millisecond)
		}
	}
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		send(v)
	}()
	// The primary dies when the first step is over, and the next is on its way.
	marks := rawqueue.Named("mails").Key("f/{acme#}/")
	left := size
	for left == size {
		time.Sleep(time.Millisecond)
		left, _ = c.Node(primary).Count(t.Context(), marks)
	}
	time.Sleep(15 * time.Millisecond)
	select {
	case <-answered:
		t.Fatalf("the answer came before the failover: %.500s", v.text())
	default:
	}
	c.Kill(primary)
	<-answered
	if pageDies {
		v.sees("Reload this page to do the rest")
		v = visit(t, p.n)
		send(v)
	}
	v.sees(jobs+" jobs cancelled.", "!left alone", "Waiting 7", "Failing 0", "Cancelled "+jobs)
	v.open(mails).sees("Waiting 47", "Failing 40", "40 failing jobs", "Cancelled "+jobs)
}

func TestThePageSaysWhereItHasStopped(t *testing.T) {
	testkit.Slow(t)
	atPostOffice(t, 0, func(p postOffice, v *visitor) {
		p.pause()
		for range 66 {
			p.add(1, mail{To: strings.Repeat("x", 1<<20-100)})
		}
		p.add(1, mail{To: "last"})
		v.open(mails).sees("Waiting 67", "1 to 50 of 67 waiting jobs",
			"had read 65 jobs, so counts with + are lower bounds")
		v.click("Cancel").sees("Cancel 65 waiting jobs?", "These are only the first")
		v.click("Back").click("Look further").sees("2 waiting jobs", "Back to the first jobs")
		v.click("Cancel").press("Cancel 2 waiting jobs").sees("Waiting 65")
	})
}

// A view reads only so many bytes, which stops it as surely here as its time does on a slow disk.
func TestThePageFindsFailingJobsBehindAShortBacklog(t *testing.T) {
	testkit.Slow(t)
	atPostOffice(t, 0, func(p postOffice, v *visitor) {
		p.put(60, failing("503"))
		p.pause()
		for range 66 {
			p.add(1, mail{To: strings.Repeat("x", 1<<20-100)})
		}
		p.add(1000, mail{}, kvqueue.Lane("acme"))
		v.open(mails).sees("Failing 60", "1 to 50 of 60 failing jobs", "!lower bounds")
	})
}

func TestThePageFindsFailingJobsBehindABacklog(t *testing.T) {
	testkit.Slow(t)
	atPostOffice(t, 0, func(p postOffice, v *visitor) {
		p.put(3, failing("503"), kvqueue.Lane("z"))
		p.put(2, failing("503"))
		p.pause()
		p.add(testkit.BySize(20_000, 110_000, 110_000), mail{})
		v.open(mails).sees("5 failing jobs", "5 jobs 503 z 3 2 without a lane", "!lower bounds")
		v.click("Cancel").press("Cancel 5 failing jobs of z or of no lane").sees("Failing 0")
	})
}
