// Package clocks tests three hosts with wrong wall clocks, in virtual time: what must go on while
// one clock is wrong, and what must heal after the cluster has believed wrong ones.
package clocks
