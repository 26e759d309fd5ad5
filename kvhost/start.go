package kvhost

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv"
)

// operatorPoll is how often Start looks whether an operator has helped.
const operatorPoll = 250 * time.Millisecond

// Start opens a host with the [Recommended] options, and returns it when it is ready and its parts
// run. The parts are those of Options.Parts, and then those of the call. ctx bounds only the call:
// the host runs until [Host.Close]. After an error nothing is left open. Start takes these steps:
//
//  1. It calls [Open]. Each [Serve] listens, and answers the probes and kvctl. If a command of
//     [Attach] or kvctl has opened the stopped host's directory, Start first waits for its end.
//  2. Once the store is ready, it calls Prepare of each part in turn, and waits through outages.
//  3. It installs the routes of each Serve, and starts the Run of each part that has one.
//
// Start fails with the error of a part's Prepare, and with those for which [Host.Ready] returns
// early. But if a Serve has a token, it keeps waiting while the store needs an operator, so that
// kvctl can get in. The log and `kvctl status` then say what to do. If a Run fails later, the host
// logs that and /livez fails, so that a supervisor restarts the process.
//
// Without Options.Log and Options.Logger, the host logs warnings and errors to slog.Default(). An
// ordinary start or stop has none. A start that takes ten seconds logs what it waits for, and
// repeats that about once a minute.
func Start(ctx context.Context, o Options, parts ...kv.Part) (*Host, error) {
	o.Parts = slices.Concat(o.Parts, parts)
	cfg, err := newConfig(Recommended(withDefaultLog(o)))
	if err != nil {
		return nil, err
	}
	return startHost(ctx, cfg)
}

// withDefaultLog gives the options the default log of Start.
func withDefaultLog(o Options) Options {
	if o.Log == nil && o.Logger == nil {
		o.Log = slog.New(warningsOnly{slog.Default().Handler()})
	}
	return o
}

// startHost opens a host, and returns it when it is ready.
func startHost(ctx context.Context, cfg settings) (*Host, error) {
	admitGuests, err := cfg.awaitGuests(ctx)
	if err != nil {
		return nil, err
	}
	h, err := openHost(ctx, cfg)
	admitGuests()
	if err != nil {
		return nil, err
	}
	if err := h.awaitStart(ctx); err != nil {
		return nil, errors.Join(err, h.Close())
	}
	return h, nil
}

// awaitStart is Ready, but it logs a long wait, and also waits for an operator who can get in.
func (h *Host) awaitStart(ctx context.Context) error {
	var logging sync.WaitGroup
	defer logging.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	logging.Go(func() { h.logSlowStart(ctx) })

	err := h.Ready(ctx)
	for err != nil && ctx.Err() == nil && h.awaitsOperator(err) {
		sleep(ctx, operatorPoll)
		err = h.Ready(ctx)
	}
	return err
}

// awaitsOperator reports whether kvctl can reach the host, and may end an error of Ready.
func (h *Host) awaitsOperator(err error) bool {
	return !errors.Is(err, kv.ErrClosed) && h.parts.failure() == nil &&
		slices.ContainsFunc(h.parts.servers, server.admitsOperators)
}
