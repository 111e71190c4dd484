package arch

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
)

// readsOldTexts lists the frozen files that read the messages of earlier releases, and the file that reads the errors of
// TLS, of which gRPC keeps only the text.
var readsOldTexts = []string{"internal/transport/oldtext/oldtext.go", "internal/cluster/cause_old.go", "internal/transport/refusal/refusal.go"}

var (
	searchFunc  = regexp.MustCompile(`^(Contains|Count|(Has|Cut|Trim)(Prefix|Suffix)|Cut|(Last)?Index|EqualFold|Split\w*|MatchString|Find\w*String\w*)$`)
	reasonName  = regexp.MustCompile(`^(Get)?[Rr]eason$`)
	messageName = regexp.MustCompile(`^(Get)?(Error|[Mm]essage|[Mm]sg|[Ww]arning|[Nn]ote)$`)
	letter      = regexp.MustCompile(`[a-zA-Z]`)
	ownWords    = regexp.MustCompile(`[a-zA-Z]\S* \S*[a-zA-Z]|[a-zA-Z]:? $`) // two words, or one before others
	// foreignText matches what we look for in the errors of libraries that have no types for them.
	foreignText = regexp.MustCompile(`^(unknown filter|not enough|escape character)$`)
)

// Rewording a message must change no decision. No code searches a reason, and none spells out the words of another message.
func TestNoMatchingOnMessages(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || s.generated || within(s.pkg, []string{"internal/testing"}) || slices.Contains(readsOldTexts, s.name) {
			continue
		}
		for _, at := range messageMatches(s.file) {
			t.Errorf("%s depends on the words of a message; store the fact in a field or a type", s.set.Position(at))
		}
	}
}

func TestMatchingIsFound(t *testing.T) {
	for code, want := range map[string]int{
		`strings.Contains(j.Reason, awaitsClient)`:            1,
		`why := j.GetReason(); pattern.MatchString(why)`:      1,
		`_ = j.Reason == "cancelled"`:                         1,
		`switch j.Reason { case "cancelled": }`:               1,
		`text := err.Error(); strings.Cut(text, "no leader")`: 1,
		`strings.HasPrefix(text, ErrOther.Error())`:           1,
		`strings.HasPrefix(w.Message, c.Leak)`:                1,
		`strings.CutPrefix(note, "warning: ")`:                1,
		`strings.Cut(j.Reason, "\n")`:                         0,
		`_ = j.Reason == "" || j.Reason != last`:              0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() {"+code+"}", 0)
		if err != nil || len(messageMatches(file)) != want {
			t.Errorf("%s: want %d findings (%v)", code, want, err)
		}
	}
}

func TestNoMatchingOnMessagesInJavaScript(t *testing.T) {
	matching := regexp.MustCompile(`\b(reason|message)(\(\w*\)| \?\? ''\))?(\??\.(includes|startsWith|endsWith|indexOf|match|replace|search)(All)?\(| [!=]==)|\.(test|exec)\([\w.]*(reason|message)\b`)
	scripts, _ := filepath.Glob("../../*/*/static/*.js") // the pattern is well formed
	if len(scripts) == 0 {
		t.Fatal("found no scripts")
	}

	for _, name := range scripts {
		if text, err := os.ReadFile(name); err != nil || matching.Match(text) {
			t.Errorf("%s: %q depends on the words of a message (%v)", name, matching.Find(text), err)
		}
	}
}

// messageMatches returns the places where a file searches or compares a message.
func messageMatches(file *ast.File) (found []token.Pos) {
	var origins textOrigins
	check := func(text, pattern ast.Expr, searches bool) {
		words, literal := stringOf(pattern)
		name := origins.of(text)
		if searches && pattern != text && origins.of(pattern) == "Error" ||
			reasonName.MatchString(name) && (letter.MatchString(words) || searches && !literal) ||
			searches && pattern != text && name == "Message" && !literal ||
			messageName.MatchString(name) && ownWords.MatchString(words) && !foreignText.MatchString(words) {
			found = append(found, text.Pos())
		}
	}

	for n := range ast.Preorder(file) {
		switch n := n.(type) {
		case *ast.File, *ast.FuncDecl:
			origins = textOrigins{}
		case *ast.AssignStmt:
			origins.assign(n)
		case *ast.BinaryExpr:
			if n.Op == token.EQL || n.Op == token.NEQ {
				check(n.X, n.Y, false)
			}
		case *ast.SwitchStmt:
			for _, clause := range n.Body.List {
				for _, value := range clause.(*ast.CaseClause).List {
					check(n.Tag, value, false)
				}
			}
		case *ast.CallExpr:
			if len(n.Args) > 0 && searchFunc.MatchString(origins.of(n)) {
				check(n.Args[0], n.Args[min(1, len(n.Args)-1)], true)
			}
		}
	}
	return found
}

// textOrigins maps the variables of a function to the fields or methods from which they have a message.
type textOrigins map[string]string

func (o textOrigins) assign(s *ast.AssignStmt) {
	for i, value := range s.Rhs {
		if v, ok := s.Lhs[i].(*ast.Ident); ok && (reasonName.MatchString(o.of(value)) || messageName.MatchString(o.of(value))) {
			o[v.Name] = o.of(value)
		}
	}
}

func (o textOrigins) of(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return cmp.Or(o[e.Name], e.Name)
	case *ast.SelectorExpr:
		return e.Sel.Name
	case *ast.CallExpr:
		return o.of(e.Fun)
	}
	return ""
}

// stringOf returns the value of a string literal.
func stringOf(e ast.Expr) (string, bool) {
	literal, ok := e.(*ast.BasicLit)
	if !ok {
		return "", false
	}
	text, err := strconv.Unquote(literal.Value)
	return text, err == nil
}
