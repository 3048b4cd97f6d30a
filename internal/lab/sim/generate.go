package sim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// Generate draws the history of a seed, with two to five features and up to two kinds of fault. Most features are left
// out, because the rest then meet more often. The features named in with are always drawn.
func Generate(seed uint64, with ...string) History {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), words: map[string][]string{}}
	names := append([]string{basics.name}, with...)
	left := map[bool]int{false: 2 + g.IntN(4), true: g.IntN(3)}
	calm := g.IntN(15) == 0 // so that some histories have a twin
	for _, i := range g.Perm(len(features)) {
		if f := features[i]; f != &basics && left[f.fault] > 0 && (!calm || isQuiet(f) && f != &topics) {
			left[f.fault]--
			names = append(names, f.name)
		}
	}

	var h History
	var ops []op
	for _, f := range withNeeds(names) {
		for _, name := range slices.Sorted(maps.Keys(f.settings)) {
			values := strings.Fields(f.settings[name])
			if value := values[g.IntN(len(values))]; value != values[0] {
				h = append(h, line{"set", name + "=" + value})
			}
		}
		for name, words := range f.words {
			g.words[name] = append(g.words[name], strings.Fields(words)...)
		}
		for _, o := range f.ops {
			ops = append(ops, slices.Repeat([]op{o}, o.weight)...)
		}
	}
	g.words["victim"] = append(g.words["victim"], g.words["process"]...)
	for _, name := range slices.Sorted(maps.Keys(g.words)) { // with fewer words, lines more often meet the same thing
		if words := g.words[name]; len(words) > 2 && g.IntN(2) == 0 {
			g.words[name] = []string{words[0], words[g.IntN(len(words))], words[g.IntN(len(words))]}
		}
	}
	for n := len(h) + 30 + g.IntN(31); len(h) < n; {
		if l := g.fill(ops[g.IntN(len(ops))].form); l != nil {
			h = append(h, l)
			for (l.verb() == "write" || l.verb() == "publish") && g.IntN(4) == 0 { // a burst for one aggregate
				h = append(h, filter(slices.Concat(l[:1], g.fill("{new} script={script}"), l[2:]), func(word string) bool {
					return !strings.HasPrefix(word, "key=") && (word != "script="+l.arg("script") || l.arg("script") == "")
				}))
			}
			if g.IntN(3) == 0 {
				h = append(h, g.fill("wait {moment}"))
			}
		}
	}
	return h
}

type generator struct {
	*rand.Rand
	words map[string][]string
	marks int
}

var placeholder = regexp.MustCompile(`\{[^}]*\}`)

// fill returns nil if the form needs a mark, and there is none yet.
func (g *generator) fill(form string) line {
	if strings.Contains(form, "{mark}") && len(g.words["mark"]) == 0 {
		return nil
	}
	l := line(strings.Fields(placeholder.ReplaceAllStringFunc(form, func(p string) string {
		name := strings.Trim(p, "{}")
		if name == "new" {
			g.marks++
			return fmt.Sprint("m", g.marks)
		}
		words := g.words[name]
		if strings.Contains(name, "|") {
			words = strings.Split(name, "|")
		}
		if len(words) == 0 {
			return ""
		}
		return strings.Trim(words[g.IntN(len(words))], "_") // _ stands for no value
	})))
	l = slices.DeleteFunc(l, func(word string) bool { return strings.HasSuffix(word, "=") })
	if strings.Contains(form, "{new}") {
		mark := fmt.Sprint("m", g.marks)
		g.words["mark"] = append(g.words["mark"], mark)
		if l.arg("script") != "" || l.arg("after") != "" { // such events stay, so operators can aim at them
			g.words["mark"] = append(g.words["mark"], mark, mark, mark)
		}
	}
	return l
}
