// SPDX-License-Identifier: Apache-2.0

package main

import (
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

var (
	users = []string{"root", "ann", "bob", "eve"}
	roles = []string{"root", "reader", "writer", "guest"}
)

// Rounds with users add these requests to the common ones.
var userReadings = append(readings[:len(readings):len(readings)], kinds{
	{4, func(d *draws) []call {
		return just("Auth/UserGet", &pb.AuthUserGetRequest{Name: d.user()}, &pb.AuthUserGetResponse{})
	}},
	{4, func(d *draws) []call {
		return just("Auth/RoleGet", &pb.AuthRoleGetRequest{Role: d.role()}, &pb.AuthRoleGetResponse{})
	}},
	{2, func(*draws) []call {
		return just("Auth/UserList", &pb.AuthUserListRequest{}, &pb.AuthUserListResponse{})
	}},
	{2, func(*draws) []call {
		return just("Auth/RoleList", &pb.AuthRoleListRequest{}, &pb.AuthRoleListResponse{})
	}},
	{2, func(*draws) []call { return just("Auth/AuthStatus", &pb.AuthStatusRequest{}, &pb.AuthStatusResponse{}) }},
}...)

var userChanges = append(changes[:len(changes):len(changes)], kinds{
	{4, (*draws).enable},
	{10, func(d *draws) []call { return login(d.user(), d.password()) }},
	{4, func(d *draws) []call {
		request := &pb.AuthUserAddRequest{Name: d.user(), Password: d.password()}
		if d.IntN(6) == 0 {
			request.Options = &authpb.UserAddOptions{NoPassword: d.IntN(2) == 0}
		}
		return just("Auth/UserAdd", request, &pb.AuthUserAddResponse{})
	}},
	{1, func(d *draws) []call {
		return just("Auth/UserDelete", &pb.AuthUserDeleteRequest{Name: d.user()}, &pb.AuthUserDeleteResponse{})
	}},
	{1, func(d *draws) []call {
		return just("Auth/UserChangePassword", &pb.AuthUserChangePasswordRequest{Name: d.user(), Password: d.password()}, &pb.AuthUserChangePasswordResponse{})
	}},
	{10, func(d *draws) []call {
		return just("Auth/UserGrantRole", &pb.AuthUserGrantRoleRequest{User: d.user(), Role: d.role()}, &pb.AuthUserGrantRoleResponse{})
	}},
	{3, func(d *draws) []call {
		return just("Auth/UserRevokeRole", &pb.AuthUserRevokeRoleRequest{Name: d.user(), Role: d.role()}, &pb.AuthUserRevokeRoleResponse{})
	}},
	{5, func(d *draws) []call {
		return just("Auth/RoleAdd", &pb.AuthRoleAddRequest{Name: d.role()}, &pb.AuthRoleAddResponse{})
	}},
	{1, func(d *draws) []call {
		return just("Auth/RoleDelete", &pb.AuthRoleDeleteRequest{Role: d.role()}, &pb.AuthRoleDeleteResponse{})
	}},
	{14, func(d *draws) []call {
		key, end := d.anySpan()
		return grant(&pb.AuthRoleGrantPermissionRequest{Name: d.role(), Perm: &authpb.Permission{PermType: authpb.Permission_Type(d.IntN(3)), Key: key, RangeEnd: end}})
	}},
	{4, func(d *draws) []call {
		key, end := d.anySpan()
		return just("Auth/RoleRevokePermission", &pb.AuthRoleRevokePermissionRequest{Role: d.role(), Key: key, RangeEnd: end}, &pb.AuthRoleRevokePermissionResponse{})
	}},
	{1, func(*draws) []call {
		return just("Auth/AuthDisable", &pb.AuthDisableRequest{}, &pb.AuthDisableResponse{})
	}},
}...)

func (d *draws) user() string { return rarely(d, 40, "no") + one(d, users...)[rarely(d, 100, 3):] }

func (d *draws) role() string { return one(d, roles...)[rarely(d, 100, 4):] }

func (d *draws) password() string { return one(d, "1", "1", "1", "1", "2", "") }

// who picks the user of a request. root has all permissions, the others have some, and the anonymous user "" has none.
func (d *draws) who() string {
	return one(d, "root", "root", "root", "ann", "ann", "ann", "bob", "bob", "bob", "eve", "")
}

// grant revokes the range first. raftd always replaces an earlier permission for the same range, whereas etcd keeps both if the role has
// another range with the same start.
func grant(r *pb.AuthRoleGrantPermissionRequest) []call {
	revoke := &pb.AuthRoleRevokePermissionRequest{Role: r.Name, Key: r.Perm.Key, RangeEnd: r.Perm.RangeEnd}
	return append(just("Auth/RoleRevokePermission", revoke, &pb.AuthRoleRevokePermissionResponse{}),
		just("Auth/RoleGrantPermission", r, &pb.AuthRoleGrantPermissionResponse{})...)
}

func login(name, password string) []call {
	return just("Auth/Authenticate", &pb.AuthenticateRequest{Name: name, Password: password}, &pb.AuthenticateResponse{})
}

// enable creates all users with one role each, enables authentication and logs them in. ann can read all keys, bob can read and write one
// range, and eve has only what random requests grant.
func (*draws) enable() (calls []call) {
	add := func(method string, request, response proto.Message) {
		calls = append(calls, just(method, request, response)...)
	}
	for i, user := range users {
		add("Auth/UserAdd", &pb.AuthUserAddRequest{Name: user, Password: "1"}, &pb.AuthUserAddResponse{})
		add("Auth/RoleAdd", &pb.AuthRoleAddRequest{Name: roles[i]}, &pb.AuthRoleAddResponse{})
		add("Auth/UserGrantRole", &pb.AuthUserGrantRoleRequest{User: user, Role: roles[i]}, &pb.AuthUserGrantRoleResponse{})
	}
	for _, request := range []*pb.AuthRoleGrantPermissionRequest{
		{Name: "reader", Perm: &authpb.Permission{PermType: authpb.READ, Key: []byte{0}, RangeEnd: []byte{0}}},
		{Name: "writer", Perm: &authpb.Permission{PermType: authpb.READWRITE, Key: []byte("b"), RangeEnd: []byte("d/3")}},
	} {
		calls = append(calls, grant(request)...)
	}
	add("Auth/AuthEnable", &pb.AuthEnableRequest{}, &pb.AuthEnableResponse{})
	for _, user := range users {
		calls = append(calls, login(user, "1")...)
	}
	for i := range calls {
		calls[i].who = "root"
	}
	return calls
}
