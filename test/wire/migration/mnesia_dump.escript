#!/usr/bin/env escript
%% mnesia_dump.escript FOLDER: stores the records of FOLDER/records in a Mnesia with the tables of
%% MongooseIM 6, and writes FOLDER/dump in the format of `mongooseimctl mnesia dump`.

tables() ->
    [{passwd, set, [us, password]},
     {roster, set, [usj, us, jid, name, subscription, ask, groups, askmessage, xs]},
     {roster_version, set, [us, version]},
     {vcard, set, [us, vcard]},
     {private_storage, set, [usns, xml]},
     {privacy, set, [us, default, lists]},
     {offline_msg, bag, [us, timestamp, expire, from, to, packet, permanent_fields]},
     {last_activity, set, [us, timestamp, status]},
     {mam_prefs, set, [host_user, default_mode, always_rules, never_rules]},
     {muc_room, set, [name_host, opts]},
     {muc_registered, set, [us_host, nick]},
     {muc_light_room, set, [room, config, aff_users, version]},
     {muc_light_user_room, bag, [user, room]},
     {muc_light_blocking, bag, [user, item]},
     {push_subscription, bag, [user_jid, pubsub_jid, pubsub_node, form]},
     {pubsub_node, set, [nodeid, id, parents, type, owners, options]},
     {pubsub_item, set, [itemid, creation, modification, publisher, payload]}].

main([Folder]) ->
    ok = file:set_cwd(Folder),
    ok = mnesia:create_schema([node()]),
    ok = mnesia:start(),
    [{atomic, ok} = mnesia:create_table(Name, [{disc_copies, [node()]}, {type, Type}, {attributes, Fields}])
     || {Name, Type, Fields} <- tables()],
    {ok, Records} = file:consult("records"),
    {atomic, ok} = mnesia:transaction(fun() -> lists:foreach(fun mnesia:write/1, Records) end),
    Names = mnesia:system_info(local_tables) -- [schema],
    Head = {tables, [{Name, [{Key, mnesia:table_info(Name, Key)} || Key <- [record_name, attributes]]}
                     || Name <- Names]},
    Stored = [Record || Name <- Names, Key <- mnesia:dirty_all_keys(Name),
                        Record <- mnesia:dirty_read(Name, Key)],
    %% Without an encoding, as MongooseIM opens it: printable bytes above 127 are written as they are.
    {ok, File} = file:open("dump", [write]),
    [io:format(File, "~p.~n", [Term]) || Term <- [Head | Stored]],
    ok = file:close(File).
