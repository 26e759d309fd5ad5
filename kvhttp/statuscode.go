package kvhttp

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kverr"
)

// StatusCode returns the HTTP status with which a service answers a request that has ended with an
// error of the store, of a table, a queue or a lock:
//
//	200  no error
//	400  kv.ErrInvalid, kv.ErrEmptyKey
//	404  kv.ErrNotFound
//	409  kv.ErrConflict, kv.ErrNotInteger, kv.ErrOverflow, kv.ErrVersionGone, kvtable.ErrExists,
//	     kvtable.ErrTaken, kvtable.ErrDangling, kvtable.ErrReferenced, kvlock.ErrHeld
//	413  kv.ErrTooLarge
//	503  nothing has happened, and the client may try again: all that kv.Retryable accepts,
//	     kv.ErrClosed, kvtable.ErrBuilding, kvlock.ErrLost, and the errors of a context
//	504  kv.ErrUnconfirmed, whatever else the error matches: the write may have happened.
//	     Also in place of 503, if a call that works in steps, such as Load, has done some
//	507  kv.ErrFull
//	500  any other error, such as kvtable.ErrSchema, or one of your own
//
// The texts of errors may name keys and hosts. Log them, and send them only to clients that may
// know these.
func StatusCode(err error) int {
	is := func(targets ...error) bool {
		return slices.ContainsFunc(targets,
			func(target error) bool { return errors.Is(err, target) })
	}
	switch {
	case err == nil:
		return http.StatusOK
	case is(kv.ErrUnconfirmed):
		return http.StatusGatewayTimeout
	case is(kverr.ErrTableSchema): // it may wrap any error of a codec
		return http.StatusInternalServerError
	case is(kv.ErrTooLarge):
		return http.StatusRequestEntityTooLarge
	case is(kv.ErrInvalid, kv.ErrEmptyKey):
		return http.StatusBadRequest
	case is(kv.ErrNotFound):
		return http.StatusNotFound
	case is(kv.ErrFull):
		return http.StatusInsufficientStorage
	case kv.Retryable(err), is(kv.ErrClosed, kverr.ErrBuilding, kverr.ErrLockLost,
		context.Canceled, context.DeadlineExceeded):
		if is(kverr.ErrAfterSteps) {
			return http.StatusGatewayTimeout
		}
		return http.StatusServiceUnavailable
	case is(kv.ErrConflict, kv.ErrNotInteger, kv.ErrOverflow, kv.ErrVersionGone,
		kverr.ErrRecordExists, kverr.ErrKeyTaken, kverr.ErrDangling, kverr.ErrReferenced,
		kverr.ErrLockHeld):
		return http.StatusConflict
	}
	return http.StatusInternalServerError
}
