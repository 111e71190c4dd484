package template

import (
	"errors"
	"slices"
	"strings"

	"github.com/ardanlabs/jinja"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// dictSort implements the Jinja filter dictsort. It ignores the case of the keys unless case_sensitive is set.
func (b *budget) dictSort(args []jinja.Value, named keywords) (jinja.Value, error) {
	if b.legacy {
		args, named = args[:1], keywords{"case_sensitive": jinja.NewBool(true), "reverse": named["reverse"]}
	}
	if len(args) > 2 {
		return jinja.None(), errors.New("the template passes too many positional arguments to the dictsort filter; " +
			"use keyword arguments, as in dictsort(reverse=true)")
	}
	if by, ok := named["by"]; ok && (!by.IsString() || by.AsString() != "key") {
		return jinja.None(), errors.New(`the template calls the dictsort filter with an unsupported sort order; lockstep supports only by="key"`)
	}
	if !args[0].IsDict() {
		return jinja.NewList(nil), nil
	}
	dict, fold, sign := args[0].AsDict(), unicode15.ToLower, 1
	if named["case_sensitive"].IsTruthy() || len(args) == 2 && args[1].IsTruthy() {
		fold = func(key string) string { return key }
	}
	if named["reverse"].IsTruthy() {
		sign = -1
	}
	var items []jinja.Value
	for _, key := range slices.SortedStableFunc(slices.Values(dict.Keys), func(a, b string) int { return sign * strings.Compare(fold(a), fold(b)) }) {
		items = append(items, jinja.NewList([]jinja.Value{jinja.NewString(key), dict.Data[key]}))
	}
	return jinja.NewList(items), nil
}

// mapUpper implements the Jinja filter map('upper').
func (b *budget) mapUpper(args []jinja.Value, _ keywords) (jinja.Value, error) {
	if !args[0].IsList() {
		return jinja.NewList(nil), nil
	} else if b.legacy {
		return args[0], nil
	}
	items := slices.Clone(args[0].AsList().Items)
	for i, item := range items {
		item = printable(item)
		if !item.IsString() {
			item = jinja.NewString(item.String())
		}
		items[i] = jinja.NewString(unicode15.ToUpper(item.AsString()))
	}
	return jinja.NewList(items), nil
}
