package heldout

// Answers compares what a language model generates with the answers of held-out conversations.
type Answers struct {
	// Answers is the number of answers that each model wrote.
	Answers int `json:"answers"`
	// Scores has those that apply to the expected answers.
	Scores []Score `json:"scores"`
	// Changed has some answers of the start model that training changed.
	Changed []Change `json:"changed,omitempty"`
}

// Score is a number of answers out of Of, or with Of 0 a metric from 0 to 100.
type Score struct {
	Name string `json:"name"`
	Of   int    `json:"of,omitempty"`
	// Start is that of the model before training; nil if it is not known.
	Start *float64 `json:"start,omitempty"`
	Model float64  `json:"model"`
}

// Change is an answer before and after training. Long texts are shortened.
type Change struct {
	// Prompt is the end of what the model read, without special tokens.
	Prompt   string `json:"prompt"`
	Expected string `json:"expected"`
	Start    string `json:"start"`
	Model    string `json:"model"`
}
