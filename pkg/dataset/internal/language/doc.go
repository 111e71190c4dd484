// Package language reads format language: texts and conversations for a pretrained language model, with
// its tokenizer and chat template. A Prompter encodes prompts in the same way.
package language
