// Package tenant decides whether two events, or a call and something stored, belong to the same customer.
//
// A tenant is the value of the header [Header]. Either side may have none, because a service may name tenants only
// since its latest deploy. There are two rules for that case:
//
//   - [Differ]: a side without a tenant matches every tenant. Most features use this rule.
//   - [Admits]: only the stored side may lack the tenant. SetRecurring uses it. Debounced writes
//     and a saga's Work.ID get the same result from a [Digest] in their key.
//
// The SQL functions and triggers in internal/outbox/schema cannot call this package, so they repeat these rules. The
// table in features_test.go has every feature, from Go and from SQL, and shows where they disagree.
package tenant
