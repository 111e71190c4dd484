// Package text reads format text: one running text, cut into windows whose targets are the next tokens.
// The vocabulary is fitted to the training text. A Coder applies it to prompts.
package text
