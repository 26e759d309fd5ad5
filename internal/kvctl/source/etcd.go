package source

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hessonite/kv/internal/admin"
)

// Etcd reads what `etcdctl get -w json` prints, once or several times. That does not tell when a
// lease ends. So keys with one expire after leaseTTL, or are left out if that is zero.
func Etcd(file io.Reader, leaseTTL time.Duration, to Sink) error {
	r, _, err := text(file) // keys and values are in base64, which U+FFFD breaks
	if errors.Is(err, errBoltFile) {
		return errEtcdSnapshot
	}
	if err != nil {
		return err
	}
	e := etcdFile{limit: &io.LimitedReader{R: r, N: maxLine}, leaseTTL: leaseTTL, to: to}
	e.Decoder = json.NewDecoder(e.limit)
	for e.answers == 0 || e.More() {
		if err := e.answer(); err != nil {
			return e.explain(err)
		}
	}
	if _, err := e.Token(); err != io.EOF {
		return e.explain(err)
	}
	if e.more {
		to.Lacks("etcd has more keys than the file; run etcdctl without --limit")
	}
	return nil
}

// explain returns the sink's error as it is, and otherwise says where the file is at fault.
func (e *etcdFile) explain(err error) error {
	if e.sinkErr != nil {
		return e.sinkErr
	}
	if e.limit.N == 0 {
		err = fmt.Errorf("an entry has more than %d MiB", maxLine>>20)
	}
	return fmt.Errorf("after %d entries, at byte %d, it is not the JSON of `etcdctl get -w json`: "+
		"%.200v", e.entries, e.InputOffset(), err)
}

// etcdFile decodes the output of etcdctl entry by entry, so that its size does not matter.
type etcdFile struct {
	*json.Decoder
	limit    *io.LimitedReader // of the next value
	leaseTTL time.Duration
	to       Sink
	sinkErr  error

	answers, entries int
	more             bool // of the last answer
}

func (e *etcdFile) expect(want json.Delim) error {
	got, err := e.Token()
	if err != nil {
		return err
	}
	if got != want {
		return fmt.Errorf("%v is missing", want)
	}
	return nil
}

// answer reads one response of etcd.
func (e *etcdFile) answer() error {
	e.answers++
	e.more = false
	if err := e.expect('{'); err != nil {
		return err
	}
	hasHeader := false
	for e.More() {
		field, err := e.Token()
		if err != nil {
			return err
		}
		switch field {
		case "kvs":
			err = e.list()
		case "more":
			err = e.Decode(&e.more)
		default:
			hasHeader = hasHeader || field == "header"
			err = e.Decode(new(json.RawMessage))
		}
		if err != nil {
			return err
		}
	}
	if err := e.expect('}'); err != nil {
		return err
	}
	if !hasHeader {
		return errors.New(`"header" is missing`)
	}
	return nil
}

// list passes the entries of a response to the sink.
func (e *etcdFile) list() error {
	if err := e.expect('['); err != nil {
		return err
	}
	for ; e.More(); e.entries++ {
		var pair struct {
			Key, Value []byte
			Lease      json.Number
		}
		e.limit.N = maxLine
		if err := e.Decode(&pair); err != nil {
			return err
		}
		entry := admin.Entry{Key: pair.Key, Value: pair.Value}
		leased := pair.Lease != "" && pair.Lease != "0"
		if leased && e.leaseTTL == 0 {
			e.to.LeaveOut(pair.Key, "the key has a lease, whose end the file does not tell; "+
				"-lease-ttl gives it one")
			continue
		}
		if leased {
			entry.Expires = time.Now().Add(e.leaseTTL).UnixMilli()
		}
		e.sinkErr = e.to.Put(entry)
		if e.sinkErr != nil {
			return e.sinkErr
		}
	}
	return e.expect(']')
}
