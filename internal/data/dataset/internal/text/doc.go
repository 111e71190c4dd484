// Package text reads the data format "text": one continuous text for training a language model from scratch. The text
// is cut into windows of tokens, and the target at each position is the next token.
//
// The vocabulary is built from the training text. A [Coder] uses it to encode prompts and to decode generated tokens.
package text
