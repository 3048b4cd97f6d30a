package admin_test

import (
	"context"
	"log"
	"net"
	"net/http"

	"github.com/gofiber/fiber/v2"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin"
	"jetmesh/mesh"
)

// The admin API in a program of one's own, with the pool and the mesh it has.
func Example() {
	answer := func(ctx context.Context, pool *pgxpool.Pool, m *mesh.Mesh) error {
		a, err := admin.New(admin.Config{DB: pool, Mesh: m})
		if err != nil {
			return err
		}
		l, err := net.Listen("tcp", "127.0.0.1:8080")
		if err != nil {
			return err
		}
		go func() {
			if err := a.Run(ctx); err != nil {
				log.Print(err)
			}
		}()
		return a.Serve(ctx, l)
	}
	_ = answer
}

// The console below /mesh of a net/http server, for the users of its own login.
func ExampleAdmin_Handler() {
	mount := func(ctx context.Context, mux *http.ServeMux, pool *pgxpool.Pool, m *mesh.Mesh, operatorOf func(*http.Request) string) error {
		a, err := admin.New(admin.Config{
			DB: pool, Mesh: m, Hosts: []string{"shop.example.com"}, LoginURL: "/login?next={next}",
			Login: func(r *http.Request) (*admin.User, error) {
				if name := operatorOf(r); name != "" {
					return &admin.User{Name: name, Permissions: []string{"*"}}, nil
				}
				return nil, nil
			},
		})
		if err != nil {
			return err
		}
		mux.Handle("/mesh/", a.Handler("/mesh"))
		return a.Run(ctx)
	}
	_ = mount
}

// The console below /mesh of a Fiber app, whose middleware has called c.Locals("operator", name).
func ExampleAdmin_FiberHandler() {
	mount := func(ctx context.Context, app *fiber.App, pool *pgxpool.Pool, m *mesh.Mesh) error {
		a, err := admin.New(admin.Config{DB: pool, Mesh: m, Login: func(r *http.Request) (*admin.User, error) {
			if name, ok := r.Context().Value("operator").(string); ok {
				return &admin.User{Name: name, Permissions: []string{"*"}}, nil
			}
			return nil, nil
		}})
		if err != nil {
			return err
		}
		app.Use("/mesh", a.FiberHandler("/mesh"))
		go func() { log.Print(a.Run(ctx)) }()
		return app.Listen(":8080")
	}
	_ = mount
}
