// Package tagged reads the data format "tagged", for token classification. The data are sentences in which each word
// has a tag. They come from CoNLL files, or from a table with a column of word lists and a column of tag lists.
//
// A record is a window of a sentence. It holds the tokens, a class for each token, and a mask that is 1 on the first
// token of each word. A sentence that is too long for one window is split into overlapping windows, and each word is
// scored in exactly one of them. For prediction, a record may also be a plain text, which is split into words.
package tagged
