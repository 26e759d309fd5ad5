// Package adapt has what the adapters in contrib share: the form of their keys, their patience,
// and a circuit breaker for outages.
//
// Adapters in other modules import it, and a program may combine an old one with a new root module.
// So its names keep their meaning, as if it were public.
package adapt
