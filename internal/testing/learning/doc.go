// Package learning tests that the features of job files work in combination. It trains a set of small jobs that covers
// every pair of feature values. A finite loss is not enough to pass. Each job must learn an easy task, change every
// trained tensor, leave frozen tensors unchanged, and keep its weights bounded.
package learning
