// Package learning tests that features of job files work together. It trains small jobs that cover
// every pair of their values. Each job must learn an easy task, move every trained tensor, leave the
// frozen ones alone and keep its weights bounded; a finite loss is not enough.
package learning
