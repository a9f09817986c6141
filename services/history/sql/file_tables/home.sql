SELECT home FROM public.fs_user WHERE user_name = $1
