package sim

// transactions lets writers stay open across lines, commit in any order, and roll back.
var transactions = feature{
	name:  "transactions",
	words: map[string]string{"tx": "_ _ _ t1 t2"},
	ops: []op{
		{"commit {t1|t2} in={outbox}", 4, func(w *world, l line) bool { return w.endTx(w.database(l.arg("in")).name+" "+l.target(), true) }},
		{"rollback {t1|t2} in={outbox}", 1, func(w *world, l line) bool { return w.endTx(w.database(l.arg("in")).name+" "+l.target(), false) }},
	},
}
