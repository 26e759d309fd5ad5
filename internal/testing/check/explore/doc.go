// Package explore visits every state of a small model, breadth first. It finds a shortest path to a
// state that breaks a rule, or from which the model can no longer come to rest.
//
// The models of transactions share it. They are in the packages commit and isolation.
package explore
