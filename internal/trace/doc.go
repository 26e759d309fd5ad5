// Package trace adds up what one call has waited for. The sums travel in the call's context, and
// back from the nodes that the call was forwarded to. A call that is not traced pays one look into
// its context, and only where it is about to wait.
package trace
