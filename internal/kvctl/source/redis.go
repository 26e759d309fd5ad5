package source

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Redis reads the strings of one database, with their expiries. The address is a URL such as
// redis://USER@HOST:PORT/DB, or rediss://… for TLS. Redis goes on meanwhile, so the entries are not
// of one moment, and one may come twice.
func Redis(ctx context.Context, address, password string, to Sink) error {
	if err := foreignFile(address); err != nil {
		return err
	}
	if !strings.Contains(address, "://") {
		address = "redis://" + address
	}
	u, err := url.Parse(address) // no error shows the address: it may hold a secret
	if err != nil || (u.Scheme != "redis" && u.Scheme != "rediss") || u.Hostname() == "" ||
		u.RawQuery != "" {
		return errors.New("write the address of Redis as redis://HOST:PORT/DB")
	}
	if _, has := u.User.Password(); has {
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
	err = c.logInAndCopy(u, password, to)
	refusal, _ := errors.AsType[redisError](err)
	if strings.HasPrefix(string(refusal), "NOAUTH") {
		return fmt.Errorf("%w; put the password into REDISCLI_AUTH", err)
	}
	if err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	return nil
}

// call sends one command, and reads a string as its answer.
func (c resp) call(words ...string) ([]byte, error) {
	c.send(words...)
	return c.bytes()
}

// logInAndCopy copies the database of an address, as its user.
func (c resp) logInAndCopy(u *url.URL, password string, to Sink) (err error) {
	if user := u.User.Username(); user != "" {
		_, err = c.call("AUTH", user, password)
	} else if password != "" {
		_, err = c.call("AUTH", password)
	}
	if err != nil {
		return err
	}
	return c.copyDatabase(strings.Trim(u.Path, "/"), to)
}

// copyDatabase also tells what the server has beside the database, and what it has lost meanwhile.
func (c resp) copyDatabase(db string, to Sink) error {
	if db != "" && db != "0" {
		if _, err := c.call("SELECT", db); err != nil {
			return err
		}
	}
	// From Redis 7.2 on, this keeps the import from changing which keys are evicted first.
	if _, err := c.call("CLIENT", "NO-TOUCH", "ON"); err != nil && !refused(err) {
		return err
	}
	before, err := c.info()
	if err != nil {
		return err
	}
	if before["cluster_enabled"] == "1" {
		to.Lacks("this is one node of a Redis cluster; import each of its other masters too")
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if db == "" && name != "db0" && strings.HasPrefix(name, "db") &&
			strings.HasPrefix(before[name], "keys=") {
			to.Lacks(fmt.Sprintf("Redis also has keys in database %.10s; add /%.10[1]s to "+
				"the address", name[2:]))
		}
	}
	if err := (redisKeys{c, askFor(before)}).copyAll(to); err != nil {
		return err
	}
	after, err := c.info()
	if err != nil {
		return err
	}
	was, _ := strconv.Atoi(before["evicted_keys"])
	is, _ := strconv.Atoi(after["evicted_keys"])
	if is > was {
		to.Lacks(fmt.Sprintf("keys that Redis has evicted meanwhile, because it is at its "+
			"maxmemory: up to %d", is-was))
	}
	return nil
}

// info returns the server's figures by their names, or none if the user lacks the command.
func (c resp) info() (map[string]string, error) {
	text, err := c.call("INFO")
	if refused(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	all := map[string]string{}
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		all[name] = value
	}
	return all, nil
}
