// Package screens has the list screens of a service for contacts: a form with optional filters, a
// search box and a choice of order, above numbered pages with a total.
//
// One tenant has a fifth of all people. Each store has indexes of the tenant and the time of
// creation, the name, the status, the country and the words, and one of the lists' members. None
// has an index of the city or the score, and none keeps counters.
package screens
