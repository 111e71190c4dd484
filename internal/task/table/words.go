package table

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// These constants regularize the word embeddings of text columns. A text is encoded as the mean of its words'
// embeddings. Adam moves the embedding of a rare word as far as the embedding of a frequent word, so the network would
// memorize rows by their rare words before it learns from the other columns. Three measures prevent that:
//
//   - A large epsilon turns Adam into SGD with momentum, so that a word learns in proportion to its number of rows.
//   - Weight decay then acts as an L2 penalty, as in ridge regression. It is lower for tables with more rows.
//   - Noise on the mean penalizes the following layers, which would otherwise amplify small embeddings.
//
// On 15 small tables with useless names or titles, keeping those columns cost at most 0.014 of R² or ROC AUC, compared
// with ignoring them. On 5 of 10 tables with useful texts, a tuned linear model on TF-IDF was better, by up to 0.08.
// That model has word pairs, and gives more weight to rare words.
const (
	wordDim = 32
	// wordNoise is the standard deviation of the noise that is added to the vector of a one-word text.
	wordNoise = 0.3
	// wordEpsilon is Adam's epsilon for the embedding of one-word texts, if the gradient of the loss has a variance of
	// 1.
	wordEpsilon = 0.04
	// wordRate is the embeddings' learning rate factor, and wordDecay is their weight decay, for a table with usualRows
	// training rows. A smaller table has fewer steps, so its factor grows up to maxWordRate. A larger table gets less
	// decay.
	wordRate, maxWordRate = 3, 15
	wordDecay             = 1
	usualRows             = 1000
)

// addText adds the layers that encode a text column as the mean of its word embeddings.
func (n *tableNet) addText(input, vector string, c *profile.Column) {
	n.features += wordDim
	n.Set("data.length", 256)
	embedding := object{"dim": wordDim, "deviation": 0.01, "from": input}
	if !n.mayGroupWords() {
		embedding["lr_factor"] = draft.SlowWords
	}
	if !n.addsNoise() {
		n.add("embedding", embedding)
		n.add("sequence_pool", object{"kind": "mean", "name": vector})
		return
	}

	name, words := n.name(input+draft.WordsSuffix), max(c.LeadingWords, 1)
	embedding["name"], embedding["deviation"] = name, 0.001
	n.add("embedding", embedding)
	n.add("sequence_pool", object{"kind": "mean"})
	n.add("gaussian_noise", object{"deviation": rounded(wordNoise / math.Sqrt(words)), "name": vector})
	n.texts = append(n.texts, embeddedText{name, words})
}

// embeddedText holds the name of a text column's embedding layer, and the mean number of words per text.
type embeddedText struct {
	layer string
	words float64
}

// addsNoise reports whether a noise layer is added after each text embedding. An extra layer renumbers the following
// layers, and tensors are named after those numbers. The choice must therefore agree with the model that the job
// continues, and must not break the patterns of the job's own parameter groups.
func (n *tableNet) addsNoise() bool {
	if n.Start.Weights != "" {
		return n.start != nil && slices.ContainsFunc(n.start.Net.Model, embedsWords)
	}
	return !n.Has("groups") || len(draft.WordGroups(n.Spec)) > 0
}

func embedsWords(l nn.Node) bool {
	return l.Kind == "embedding" && strings.HasSuffix(l.Name, draft.WordsSuffix)
}

// mayGroupWords reports whether the word embeddings may get their own parameter groups. They may not if the job has a
// pretrained image encoder, whose default groups they would replace.
func (n *tableNet) mayGroupWords() bool {
	return draft.SuitsWordGroups(n.Net.Optimizer) && n.addsNoise() && !n.Has("groups") && n.Auto.ImageEncoder == ""
}

// setWordGroups adds a parameter group that regularizes each word embedding. adamw holds the fields of the job's
// optimizer.
func (n *tableNet) setWordGroups(targets []profile.Column, adamw object) {
	if len(n.texts) == 0 || !n.mayGroupWords() {
		return
	}

	variance := math.Inf(1)
	for _, t := range targets {
		variance = min(variance, gradientVariance(t))
	}
	smallness := usualRows / float64(n.records)
	rate := rounded(min(wordRate*max(smallness, 1), maxWordRate, draft.MaxWordStep/draft.Number(adamw["lr"])))
	decay := rounded(wordDecay * min(smallness, 1) / cmp.Or(draft.Number(adamw["weight_decay"]), 1))

	var groups list
	for _, text := range n.texts {
		epsilon := rounded(wordEpsilon * variance / (text.words * math.Sqrt(text.words)))
		groups = append(groups, object{"match": []string{text.layer + ".weight"}, "lr_factor": rate, "decay_factor": decay, "epsilon": epsilon})
	}
	n.Set("groups", groups)
	n.Because("groups", "a word learns in proportion to its rows and decays, so that the model does not memorize rare words")
}

// gradientVariance returns the usual variance of the gradient of the loss with respect to one output.
func gradientVariance(target profile.Column) float64 {
	outputs := float64(max(target.Distinct, 2))
	switch target.Task {
	case profile.Regression:
		return 2
	case profile.Multilabel: // The loss is averaged over the labels, which scales down each output's gradient.
		return 1 / (outputs * outputs)
	}
	return 1 / outputs
}

// rounded rounds a number to two significant digits.
func rounded(v float64) float64 {
	v, _ = strconv.ParseFloat(strconv.FormatFloat(v, 'g', 2, 64), 64) // Parsing a formatted number cannot fail.
	return v
}
