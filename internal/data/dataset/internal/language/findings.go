package language

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
)

// findings counts the examples of a split that probably do not train what the user intended, such as empty or truncated
// answers. The findings of all splits are merged, so that the user gets only one warning of each kind.
type findings struct {
	field  string // field is the job field that specifies the split's files, such as "data.train".
	source source

	answers int64
	// blank counts empty answers. serialized counts answers and documents whose text is a serialized conversation.
	// echoes counts answers that begin with a copy of their prompt.
	blank, serialized, echoes occurrences
	// outdated counts examples that an older version of data.rules misreads. unapplied counts examples with unsupported
	// loss annotations.
	outdated, unapplied occurrences
	// consequence describes how an older version of data.rules misreads the first of the examples that it affects.
	consequence string
	// neededRules is the oldest version of data.rules that misreads none of the examples.
	neededRules rules.Version
	marks       []string // marks lists the unsupported loss annotations.
	// contradicted counts examples with conflicting loss annotations. guessed counts prompt strings that were parsed as
	// messages although the completion is plain text.
	contradicted, guessed occurrences
	contradictions        []string
	quoted                occurrences // quoted counts prompts whose text is a serialized conversation.
	hiding                occurrences // hiding counts records whose conversation is ignored because they also have a different "text".
	// undeclared counts conversations that call a tool which they do not declare, and undeclaredTools names those tools.
	undeclared      occurrences
	undeclaredTools []string

	length, context int
	fixed           bool // fixed is true if the maximum record length comes from a trained model, so that the user cannot change it.
	// These fields count the conversations that were skipped (tooLong) or truncated (cut) because of the maximum
	// length.
	tooLong, cut occurrences
	kept, lost   int64 // kept and lost are the numbers of answer tokens that were kept and dropped.
	needed       int   // needed is a maximum length at which no conversation would be truncated.
}

// source identifies the records that a split reads from its files, before any are held out for validation or testing.
type source struct {
	path       string
	skip, take int64
}

func sourceOf(s core.Split) source { return source{s.Files.Path, s.Files.Skip, s.Files.Take} }

// minEcho is the minimum size, in bytes, that a prompt must have for an answer that starts with the prompt to count as
// an echo. A shorter prompt could match by coincidence.
const minEcho = 16

// rolePattern matches the role field of a serialized message, in JSON or in Python's repr syntax.
var rolePattern = regexp.MustCompile(`["'](role|from)["']\s*:\s*["'](user|human|assistant|gpt)["']`)

// isSerializedChat reports whether text looks like a serialized conversation, in JSON or in Python's repr syntax.
func isSerializedChat(text string) bool {
	text = strings.TrimSpace(text)
	return (strings.HasPrefix(text, "[") || strings.HasPrefix(text, "{")) && rolePattern.MatchString(text)
}

// examine checks an example for signs that the loss covers the wrong text, and counts what it finds.
func (f *findings) examine(x example, at place) {
	f.unapplied.addIf(x.Unapplied != nil, at)
	f.marks = union(f.marks, x.Unapplied)
	f.undeclared.addIf(x.Undeclared != nil, at)
	f.undeclaredTools = union(f.undeclaredTools, x.Undeclared)
	// If an old version of data.rules misreads the example, report only that, because it explains any other problem.
	if x.Outdated != "" {
		f.outdated.add(at)
		f.consequence = cmp.Or(f.consequence, x.Outdated)
		f.neededRules = max(f.neededRules, x.neededRules())
		return
	}

	f.contradicted.addIf(x.Contradictions != nil, at)
	f.contradictions = union(f.contradictions, x.Contradictions)
	f.guessed.addIf(x.Guessed, at)
	f.hiding.addIf(x.HidesChat, at)
	f.serialized.addIf(isSerializedChat(x.Text), at)
	for i, m := range x.Messages {
		if i == 0 || m.Role != "assistant" || m.NoLoss {
			continue
		}
		answer, question := strings.TrimSpace(m.Content), strings.TrimSpace(x.Messages[i-1].Content)

		f.answers++
		f.blank.addIf((answer == "" || answer == "nan") && m.ToolCalls == "" && m.Reasoning == "", at)
		f.serialized.addIf(isSerializedChat(answer), at)
		f.quoted.addIf(x.Messages[i-1].Role == "user" && isSerializedChat(question), at)
		f.echoes.addIf(len(question) >= minEcho && len(answer) > len(question) && strings.HasPrefix(answer, question), at)
	}
}

// addCut records the truncation of one conversation.
func (f *findings) addCut(cut truncation) {
	f.lost += int64(cut.Lost)
	f.needed = max(f.needed, cut.Needed)
}

// union appends each of the given names to a list, unless the list already contains it. It stops once the list has
// maxUnreadKeys entries.
func union(list, names []string) []string {
	for _, name := range names {
		if len(list) < maxUnreadKeys && !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	return list
}

func (f *findings) merge(other *findings) {
	f.answers += other.answers
	f.blank.merge(other.blank)
	f.serialized.merge(other.serialized)
	f.echoes.merge(other.echoes)
	f.outdated.merge(other.outdated)
	f.unapplied.merge(other.unapplied)
	f.consequence = cmp.Or(f.consequence, other.consequence)
	f.neededRules = max(f.neededRules, other.neededRules)
	f.marks = union(f.marks, other.marks)
	f.contradicted.merge(other.contradicted)
	f.contradictions = union(f.contradictions, other.contradictions)
	f.guessed.merge(other.guessed)
	f.quoted.merge(other.quoted)
	f.hiding.merge(other.hiding)
	f.undeclared.merge(other.undeclared)
	f.undeclaredTools = union(f.undeclaredTools, other.undeclaredTools)

	f.length, f.context = other.length, other.context
	f.tooLong.merge(other.tooLong)
	f.cut.merge(other.cut)
	f.kept += other.kept
	f.lost += other.lost
	f.needed = max(f.needed, other.needed)
}

// Warnings returns warnings about examples in the splits for which the loss may not cover what the user intended. It
// returns nil if the dataset's format is not "language".
func Warnings(splits []*core.Part) []core.Warning {
	var all findings
	fields := map[source]string{} // If two job fields refer to the same records, count those records only once.
	for _, p := range splits {
		f, ok := core.NotesOf(p).Findings.(*findings)
		if ok && cmp.Or(fields[f.source], f.field) == f.field {
			fields[f.source] = f.field
			all.merge(f)
		}
	}
	return all.warnings()
}

func (f *findings) warnings() []core.Warning {
	t := new(core.Table)
	warn := func(o occurrences, format string, args ...any) {
		o.warn(t, o.first.field, fmt.Sprintf(format, args...))
	}
	const mask = `"weight": 0`

	f.warnOfLength(t)
	f.outdated.warn(t, "data.rules", fmt.Sprintf("%s, in %s (this is the first). The job or its model uses an older version of the parsing "+
		"rules. To correct this, use %s",
		f.consequence, wording.Plural(int(f.outdated.count), "record"), useRules(f.neededRules)))
	warn(f.unapplied, "some loss masks are ignored in %s (this is the first): %s. lockstep trains only on answers, and cannot mask a part "+
		"of one. Remove these keys, or mask a whole answer with %s",
		wording.Plural(int(f.unapplied.count), "conversation"), strings.Join(f.marks, ", "), mask)
	warn(f.contradicted, "loss masks contradict each other in %s (this is the first): %s. The model is not trained on these answers. "+
		"Remove the key that is wrong or is not meant as a mask",
		wording.Plural(int(f.contradicted.count), "conversation"), strings.Join(f.contradictions, ", "))
	warn(f.guessed, "a string that contains a list of messages is read as a conversation in %s (this is the first), although the "+
		"completion is plain text. If it is a conversation, write the completion as a list of messages too. If the model should read "+
		"it as plain text, put an instruction before it, or use %s",
		wording.Plural(int(f.guessed.count), "prompt"), remedy.Set("data.rules", int(rules.Default)))
	warn(f.quoted, "a serialized conversation is read as a single message in %s (this is the first), so the model sees its keys and "+
		"brackets. Write the messages as a JSON list, not as a string. If the model should read the string itself, put an "+
		"instruction before it",
		wording.Plural(int(f.quoted.count), "prompt"))
	warn(f.hiding, `"text" differs from the record's conversation in %s (this is the first), so the model is trained on the text alone, without chat template or answer mask; `+
		`to train on the conversation, remove "text", or move it into the prompt if it belongs there; to train on the text, remove the conversation`,
		wording.Plural(int(f.hiding.count), "record"))
	warn(f.undeclared, `an answer calls a tool that is not in "tools", in %s (this is the first): %s. `+
		"The model would learn to call tools that it was not offered, so declare these tools, or correct the calls",
		wording.Plural(int(f.undeclared.count), "conversation"), strings.Join(f.undeclaredTools, ", "))
	warn(f.blank, `%d of %s empty or "nan" (this is the first), so the model learns to give such answers; fill them in, remove them, or mask them with %s`,
		f.blank.count, answersAre(f.answers, f.blank.count), mask)
	warn(f.serialized, `the model is trained on a serialized conversation, including its keys and brackets, in %s (this is the first); unless the model should write that, give the list as valid JSON under the key "messages"`,
		wording.Plural(int(f.serialized.count), "text"))
	if 2*f.echoes.count > f.answers {
		warn(f.echoes, "%d of %s the prompt followed by more text (this is the first), so the model learns to repeat the prompt. Remove "+
			"the prompt from the answers",
			f.echoes.count, answersAre(f.answers, f.echoes.count))
	}
	return t.Warnings
}

// answersAre returns the words that follow "of" in a phrase such as "3 of 10 answers are". Its arguments are the total
// number of answers (10) and the number that are affected (3). The verb is singular if only one is affected.
func answersAre(all, some int64) string {
	if some == 1 {
		return wording.Plural(int(all), "answer") + " is"
	}
	return wording.Plural(int(all), "answer") + " are"
}

func (f *findings) warnOfLength(t *core.Table) {
	var what []string
	if f.tooLong.count > 0 {
		what = append(what, wording.Plural(int(f.tooLong.count), "conversation")+" skipped")
	}
	if f.cut.count > 0 {
		what = append(what, wording.Plural(int(f.cut.count), "conversation")+" shortened by dropping later turns or the middle of the prompt")
	}

	all := f.tooLong
	all.merge(f.cut)
	all.warn(t, "data.length", fmt.Sprintf("%s are lost because records are limited to %d tokens: %s (this is one of them); %s",
		f.loss(), f.length, strings.Join(what, ", and "), f.advice()))
}

// loss returns a phrase for a warning that describes how much of the answers was dropped because of the maximum length.
func (f *findings) loss() string {
	switch percent := 100 * float64(f.lost) / float64(max(f.lost+f.kept, 1)); {
	case f.lost == 0:
		return "parts of prompts, but no answer tokens,"
	case percent < 0.1:
		return "less than 0.1% of the answer tokens"
	default:
		return fmt.Sprintf("%.3g%% of the answer tokens", percent)
	}
}

// advice returns the remedy for truncated conversations. If possible, it suggests a data.length at which all of them
// fit.
func (f *findings) advice() string {
	const step = 64
	switch limit := min(cmp.Or(f.context, maxLength), maxLength); {
	case f.fixed:
		return fmt.Sprintf("the longest needs %d tokens, but a model keeps the maximum length that it was trained with; split the conversations, or use lockstep predict", f.needed)
	case f.needed <= limit:
		return "to keep everything, use " + remedy.Set("data.length", min((f.needed+step-1)/step*step, limit))
	case f.length < limit:
		return fmt.Sprintf("the longest needs %d tokens; to raise the limit to the model's maximum, use %s", f.needed, remedy.Set("data.length", limit))
	}
	return fmt.Sprintf("the longest needs %d tokens, which exceeds the model's context length; split the conversations, or choose a model with a longer context", f.needed)
}
