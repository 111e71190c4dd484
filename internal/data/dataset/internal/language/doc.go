// Package language reads the data format "language": texts and conversations for a pretrained language model. It
// encodes them with the model's tokenizer and chat template. A [Prompter] encodes prompts for generation in the same
// way.
//
// Each entry of a data file is an example, which is either a document (plain text) or a conversation. An example is
// encoded as one or more token sequences. A sequence of n+1 tokens is stored as a record of n positions, each of which
// predicts the next token. In a document, every position contributes to the loss. In a conversation, only the answers
// and the tokens that end them do. Sequences are never padded, so there is no padding token.
//
// A formatted chat is an example to which the user has already applied the chat template. The package recognizes
// formatted chats, so that it does not apply the template twice.
//
// The job field data.rules selects a version of the rules for reading data (see package rules). Older versions are
// kept, so that an existing job or model still reads its data in the same way.
package language
