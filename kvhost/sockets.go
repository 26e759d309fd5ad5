package kvhost

import (
	"context"
	"crypto/rand"
	"errors"
	"log"
	"net"
	"net/http"
	"time"

	"github.com/hessonite/kv/internal/localsock"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/kvhttp"
)

// This file serves the sockets in Options.Dir. Package localsock decides who may connect.

const (
	// socketDrainTimeout is how long Close lets the requests of kvctl finish. It is short, because
	// a watch never finishes.
	socketDrainTimeout = time.Second
	// socketCloseTimeout is how long Close waits for the removal of the sockets, which needs the disk.
	socketCloseTimeout = 3 * time.Second
)

// hasSockets reports whether the host is to listen in its directory.
func (c *settings) hasSockets() bool {
	return localsock.Supported && c.Dir != "" && !c.NoSocket && c.Transport == nil &&
		!inVirtualTime()
}

// inVirtualTime reports whether the caller is in a bubble of testing/synctest, whose clock has no
// monotonic reading. A goroutine that waits for a connection would stop the time there.
func inVirtualTime() bool {
	now := time.Now()
	return now == now.Round(0)
}

// openSockets listens in the host's directory, which must be locked by now. The host also runs
// without sockets, because some file systems have none.
func (h *Host) openSockets() {
	if !h.cfg.hasSockets() {
		return
	}
	if err := h.listenLocally(); err != nil {
		h.cfg.Logger.Warn("cannot open a socket in the host's directory, so `kvctl -dir` and "+
			"kvhost.Attach may not reach this host while it runs; Options.NoSocket ends this warning",
			"error", err)
	}
}

func (h *Host) listenLocally() error {
	l, err := localsock.Listen(h.cfg.Dir, localsock.Admin)
	if err != nil {
		return err
	}
	h.sockets = append(h.sockets, h.serveAdminSocket(l))
	lone, isAlone := h.fence.Transport.(*loneTransport)
	if !isAlone {
		return nil
	}
	l, err = localsock.Listen(h.cfg.Dir, localsock.Host)
	if err != nil {
		return err
	}
	lone.local.AcceptFrom(l)
	h.sockets = append(h.sockets, l.Close)
	return nil
}

// serveAdminSocket answers kvctl, until stop is called. Whoever can connect is an operator. So each
// request gets a token that never leaves the process.
func (h *Host) serveAdminSocket(l net.Listener) (stop func() error) {
	token := rand.Text()
	orders := h.asHost(kvhttp.Admin(h.node, kvhttp.AdminOptions{Token: token}))
	tasks := wait.NewTasks()
	s := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.Header.Set("Authorization", "Bearer "+token)
			err := tasks.Do(func() error {
				orders.ServeHTTP(w, r)
				return nil
			})
			if err != nil {
				unavailable(w, r)
			}
		}),
		BaseContext:       func(net.Listener) context.Context { return tasks.Context() },
		ReadHeaderTimeout: headerTimeout,
		IdleTimeout:       idleTimeout,
	}
	if h.cfg.Logger.IsError() { // otherwise a panic still reaches the standard logger
		s.ErrorLog = log.New(serverLog{h.cfg.Logger}, "", 0)
	}
	tasks.Go(func(context.Context) {
		if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			h.cfg.Logger.Error("the socket for kvctl has failed", "error", err)
		}
	})
	return func() error {
		ctx, cancel := context.WithTimeout(context.Background(), socketDrainTimeout)
		defer cancel()
		_ = s.Shutdown(ctx) // Close cuts off what has not finished
		tasks.Cancel()
		err := s.Close()
		tasks.Wait()
		return err
	}
}

// closeSockets removes the sockets. It must precede the unlocking of the directory. Attached
// processes keep the streams that they have, until the transport closes.
func (h *Host) closeSockets() {
	if len(h.sockets) == 0 {
		return
	}
	closing := wait.Start(func() error {
		return inParallel(h.sockets, func(stop func() error) error { return stop() })
	})
	closing.Ends(socketCloseTimeout) // the later steps of Close report a disk that hangs
}
