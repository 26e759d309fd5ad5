package source

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/admin"
)

// Redis reads the strings of one database, with their expiries. The address is a URL such as
// redis://USER@HOST:PORT/DB, or rediss://… for TLS. Redis goes on meanwhile, so the entries are not
// of one moment, and one may come twice.
func Redis(ctx context.Context, address, password string, to Sink) error {
	if !strings.Contains(address, "://") {
		address = "redis://" + address
	}
	u, err := url.Parse(address) // no error shows the address: it may hold a secret
	if err != nil || u.Scheme != "redis" && u.Scheme != "rediss" || u.Hostname() == "" ||
		u.RawQuery != "" {
		return errors.New("write the address of Redis as redis://HOST:PORT/DB")
	} else if _, has := u.User.Password(); has {
		return errors.New("other users can read a command line; put the password " +
			"into REDISCLI_AUTH")
	}
	plain := &net.Dialer{Timeout: 10 * time.Second}
	dial := plain.DialContext
	if u.Scheme == "rediss" {
		dial = (&tls.Dialer{NetDialer: plain}).DialContext
	}
	conn, err := dial(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "6379")))
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	c := resp{bufio.NewReaderSize(patientConn{conn}, 64<<10), bufio.NewWriter(patientConn{conn})}
	if err = c.begin(u, password, to); err == nil {
		err = c.copyAll(to)
	}
	if refusal, _ := errors.AsType[redisError](err); strings.HasPrefix(string(refusal), "NOAUTH") {
		return fmt.Errorf("%w; put the password into REDISCLI_AUTH", err)
	} else if err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	return nil
}

func (c resp) call(words ...string) ([]byte, error) {
	c.send(words...)
	return c.bytes()
}

// begin logs in, selects the database, and tells what the server has beside that.
func (c resp) begin(u *url.URL, password string, to Sink) (err error) {
	if user := u.User.Username(); user != "" {
		_, err = c.call("AUTH", user, password)
	} else if password != "" {
		_, err = c.call("AUTH", password)
	}
	db := strings.Trim(u.Path, "/")
	if err == nil && db != "" && db != "0" {
		_, err = c.call("SELECT", db)
	}
	if err != nil {
		return err
	}
	info, err := c.call("INFO")
	if errors.As(err, new(redisError)) { // the user may lack this command
		return nil
	}
	for line := range strings.Lines(string(info)) {
		name, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		if name == "cluster_enabled" && rest == "1" {
			to.Lacks("this is one node of a Redis cluster; import each of its other masters too")
		} else if db == "" && name != "db0" && strings.HasPrefix(name, "db") &&
			strings.HasPrefix(rest, "keys=") {
			to.Lacks(fmt.Sprintf("Redis also has keys in database %.10s; add /%.10[1]s to "+
				"the address",
				name[2:]))
		}
	}
	return err
}

func (c resp) copyAll(to Sink) error {
	for cursor := "0"; ; {
		next, keys, err := c.scan(cursor)
		if err != nil {
			return err
		}
		asked := time.Now()
		for _, key := range keys {
			c.send("TYPE", key)
			c.send("GET", key)
			c.send("PTTL", key)
		}
		for _, key := range keys {
			if err := c.copyKey([]byte(key), asked, to); err != nil {
				return err
			}
		}
		if cursor = next; cursor == "0" {
			return nil
		}
	}
}

func (c resp) scan(cursor string) (next string, keys []string, err error) {
	c.send("SCAN", cursor, "COUNT", "200")
	var b []byte
	var count int64
	if _, err = c.number("*"); err == nil {
		b, err = c.bytes()
	}
	if next = string(b); err == nil {
		count, err = c.number("*")
	}
	if count > 1<<16 {
		return "", nil, errNoRedis
	}
	for ; err == nil && count > 0; count-- {
		b, err = c.bytes()
		keys = append(keys, string(b))
	}
	return next, keys, err
}

// copyKey reads the three replies about a key.
func (c resp) copyKey(key []byte, asked time.Time, to Sink) error {
	kind, err := c.bytes()
	if err != nil {
		return err
	}
	value, fault := c.bytes()
	refusal, _ := errors.AsType[redisError](fault)
	wrongType := strings.HasPrefix(string(refusal), "WRONGTYPE")
	if fault != nil && !wrongType && !errors.Is(fault, errLongBulk) {
		return fault
	}
	switch ttl, err := c.number(":"); {
	case err != nil:
		return err
	case wrongType:
		to.LeaveOut(key, fmt.Sprintf("the key holds a %.20s, and only strings are carried over",
			kind))
	case fault != nil:
		to.LeaveOut(key, TooLong)
	case value == nil || ttl == -2: // it has gone meanwhile
	case ttl >= 0:
		return to.Put(admin.Entry{Key: key, Value: value, Expires: asked.UnixMilli() + ttl})
	default:
		return to.Put(admin.Entry{Key: key, Value: value})
	}
	return nil
}
