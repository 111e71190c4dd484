package core

// Sentence is a record of format tagged, split into words and into the token windows that the network reads.
type Sentence struct {
	// Text is the text of the record, or its words joined by spaces.
	Text  string
	Words []Word
	// Windows cover all words, in order. The slice is empty if no word has a token.
	Windows []Window
}

// Word is a word of a Sentence.
type Word struct {
	Text string
	// Start and End are the word's offsets in the sentence's text, and End is exclusive. They count Unicode code
	// points, like string indexes in Python.
	Start, End int
	// Tag is the word's tag in the data, or "" if it has none.
	Tag string
}

// Window is a contiguous part of a Sentence's tokens that the network reads in one forward pass. It includes the
// special tokens.
type Window struct {
	Tokens []int32
	// Words holds, for each token, the index of the word whose tag is predicted at that token, or -1. A word's tag is
	// predicted at its first token, and in only one window.
	Words []int
}
