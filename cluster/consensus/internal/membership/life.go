package membership

import (
	"fmt"
	"strings"
)

// Life is a state with the reasons for it. It is never changed: After returns a new one.
type Life struct {
	State
	// SeatErr and StandingErr say what is wrong and name the remedy. Each is nil unless the row of
	// that part is a fault.
	SeatErr, StandingErr error
}

// After returns the life after an event. finding says what has happened, and is needed for every
// event that leads to a fault.
func (l Life) After(e Event, finding error) Life {
	next, taken := Next(l.State, e)
	l.State = next
	switch {
	case !taken:
	case e.OfSeat():
		l.SeatErr = next.Seat.Row().explain(finding)
	default:
		l.StandingErr = next.Standing.Row().explain(finding)
	}
	return l
}

// explain adds the remedy to a finding. One that another voter has sent may have it already.
func (r Row) explain(finding error) error {
	switch {
	case !r.Fault:
		return nil
	case strings.Contains(finding.Error(), r.Remedy):
		return finding
	}
	return fmt.Errorf("%w; %s", finding, r.Remedy)
}

// Lacks returns why the host lacks a right, or nil if it has it.
func (l Life) Lacks(r Rights) error {
	switch {
	case l.May().Has(r):
		return nil
	case l.StandingErr != nil && !l.Standing.Row().May.Has(r):
		return l.StandingErr
	case l.SeatErr != nil && !l.Seat.Row().May.Has(r):
		return l.SeatErr
	}
	return fmt.Errorf("this voter is %v", l.State)
}
