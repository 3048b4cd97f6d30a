package main

import (
	"fmt"
	"strings"
	"time"
)

var leanPayloads = []int{300, 1400, 4000}

const (
	leanRate      = 200 // two cores hold it with three subscribers
	leanTurnovers = 3
)

// leanContenders returns life's names for the columns of one row.
func leanContenders(payload int) (perCopy, once, keys, river string) {
	e := event{payload, 3}
	once = e.contender("topic")
	return once + "+per-copy", once, once + "+keys", e.contender("river")
}

func (p plan) lean() part {
	var contenders []string
	for _, payload := range leanPayloads {
		perCopy, once, keys, river := leanContenders(payload)
		contenders = append(contenders, perCopy, once, keys, river)
	}
	each := setUp + time.Duration(p.kept*(1+leanTurnovers))*time.Second/leanRate*5/4
	args := flags("-disk %s -rate %d -events %d -turnovers %d", strings.Join(contenders, ","), leanRate, p.kept, leanTurnovers)
	return part{"lean", "life", args, time.Duration(len(contenders)) * each}
}

func (r *report) lean() string {
	usual, brief := profile{100, 7 * day, 30 * day}, profile{100, 7 * day, 8 * day}
	t := table{{"payload", "keys", "in each copy", "kept once", "kept once, notes for 8 days", "River"}}
	var events float64
	for _, payload := range leanPayloads {
		perCopy, once, keys, river := leanContenders(payload)
		cell := func(p profile, contender string) string { return rough(p.gigabytes(r.of("lean", contender))) }
		size := event{payload, 1}.String()
		t.add(size, "no", cell(usual, perCopy), cell(usual, once), cell(brief, once), cell(usual, river))
		t.add(size, "yes", "", cell(usual, keys), cell(brief, keys), "")
		events = r.of("lean", once).Events
	}
	return fmt.Sprintf("%s\n\nEach figure is computed from tables of %s events, after purges and vacuums had replaced them %d times. Empty pages do not count.", t, whole(events), leanTurnovers)
}
