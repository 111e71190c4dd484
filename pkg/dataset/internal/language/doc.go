// Package language reads format language: texts and conversations for a pretrained language model, with
// its tokenizer and chat template. A Prompter encodes prompts in the same way.
//
// A sequence of n+1 tokens is a record of n positions: each predicts the token after it. Every
// prediction of a document has a loss; of a conversation, only those of the answers and of the
// tokens that end them. Sequences are never padded, so no token stands for padding.
package language
