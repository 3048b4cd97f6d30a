// Package schema describes the shop's tables to ent.
package schema

import (
	"entgo.io/ent"
	"entgo.io/ent/schema/field"
)

// An Order is a row of table orders.
type Order struct{ ent.Schema }

// Fields lists the columns.
func (Order) Fields() []ent.Field {
	return []ent.Field{field.String("id"), field.String("customer"), field.Int64("cents")}
}

// A Reward is a row of table rewards.
type Reward struct{ ent.Schema }

// Fields lists the columns.
func (Reward) Fields() []ent.Field {
	return []ent.Field{field.String("customer"), field.Int64("points")}
}
